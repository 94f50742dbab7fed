package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// The settings of the acls scenario.
	noAuthorizer, withACLs = "no authorizer", "ACLs"
	// aclBatchBytes is the Java producer's batch.size. Each request is authorized, so large ones would hide the cost.
	aclBatchBytes  = 16 << 10
	aclsPerRequest = 2000
)

// measureACLs starts a second node with an authorizer, and measures the two in turn. The difference is smaller than the
// machine's drift between two starts.
func (s *securitySuite) measureACLs(ctx context.Context, n *nodes) error {
	c := n.contender
	c.name += "-acls"
	second := n.o.newPeer(1, c)
	second.name = n.name // in the rows
	second.sets = slices.Concat(c.sets, s.listeners.settings(n.name, second.port),
		[]string{"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS"})
	defer (&nodes{peer: second}).discard()
	if err := errors.Join(n.o.start(ctx, second), createACLs(ctx, second.addr, s.acls)); err != nil {
		return err
	}
	produce := phase{name: "produce", work: work{
		mode: "produce", size: recordBytes, batchBytes: aclBatchBytes, producers: 4, records: math.MaxInt64, maxTime: s.length / 3, cut: true,
	}}
	peers, settings := []*peer{asUser(n.peer, tenant), asUser(second, tenant)}, []string{noAuthorizer, withACLs}
	if err := s.warmUp(ctx, n.bench, peers, produce); err != nil {
		return err
	}
	for round := 1; round <= 2*n.o.rounds; round++ {
		for i, p := range peers {
			t := trial{scenario: "acls", setting: settings[i], phases: []phase{produce}, openEnded: true}
			if err := n.measure(ctx, p, t, n.keep(t, p, round)); err != nil {
				return err
			}
		}
	}
	return nil
}

// createACLs creates the ACLs, and waits until the node applies them. Only the last one allows the tenant's topics.
func createACLs(ctx context.Context, addr string, count int) error {
	acls := make([]kmsg.CreateACLsRequestCreation, count)
	for i := range acls {
		acls[i] = unrelatedACL(i)
	}
	own := &acls[count-1]
	own.Principal, own.ResourceName, own.ResourcePatternType = "User:"+tenant, topicPrefix, kmsg.ACLResourcePatternTypePrefixed
	own.Operation, own.PermissionType = kmsg.ACLOperationAll, kmsg.ACLPermissionTypeAllow
	for creations := range slices.Chunk(acls, aclsPerRequest) {
		resp, err := ask[*kmsg.CreateACLsResponse](ctx, addr, &kmsg.CreateACLsRequest{Creations: creations})
		if err != nil {
			return err
		}
		for _, r := range resp.Results {
			if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
				return fmt.Errorf("create ACLs: %w", err)
			}
		}
	}
	describe := &kmsg.DescribeACLsRequest{
		ResourceType: own.ResourceType, ResourceName: &own.ResourceName, ResourcePatternType: own.ResourcePatternType,
		Operation: own.Operation, PermissionType: own.PermissionType,
	}
	return eventually(ctx, func(ctx context.Context) error {
		resp, err := ask[*kmsg.DescribeACLsResponse](ctx, addr, describe)
		if err == nil && len(resp.Resources) == 0 {
			err = errors.New("the node does not have the last ACL")
		}
		return err
	})
}

// unrelatedACL returns an ACL on other topics. Half are prefixed, a tenth deny, and each of 1,000 users has some.
func unrelatedACL(i int) kmsg.CreateACLsRequestCreation {
	acl := kmsg.CreateACLsRequestCreation{
		ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: fmt.Sprint(topicPrefix, "-other-", i), ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: fmt.Sprint("User:other-", i%1000), Host: "*", Operation: kmsg.ACLOperationWrite, PermissionType: kmsg.ACLPermissionTypeAllow,
	}
	if i%1000 == 0 {
		acl.Principal = "User:" + tenant
	}
	if i%2 == 0 {
		acl.ResourcePatternType = kmsg.ACLResourcePatternTypePrefixed
	}
	if i%10 == 0 {
		acl.PermissionType = kmsg.ACLPermissionTypeDeny
	}
	return acl
}
