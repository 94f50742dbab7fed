package admin

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ResourceKind is a type of resource with the operations that mean something for it.
type ResourceKind struct {
	Type       kmsg.ACLResourceType
	Name       string
	Operations string // separated by spaces
}

// ResourceKinds are the types of resource on which rights are granted.
var ResourceKinds = []ResourceKind{
	{kmsg.ACLResourceTypeTopic, "topic", "all read write create delete alter describe describe-configs alter-configs"},
	{kmsg.ACLResourceTypeGroup, "group", "all read delete describe describe-configs alter-configs"},
	{kmsg.ACLResourceTypeTransactionalId, "transactional-id", "all write describe two-phase-commit"},
	{kmsg.ACLResourceTypeCluster, "cluster", "all create alter describe describe-configs alter-configs cluster-action idempotent-write"},
}

// operationNames is indexed by Kafka's codes.
var operationNames = []string{2: "all", "read", "write", "create", "delete", "alter", "describe", "cluster-action",
	"describe-configs", "alter-configs", "idempotent-write", "create-tokens", "describe-tokens", "two-phase-commit"}

// shortForms are the operations of a producer and of a consumer. Reading and writing imply describing.
var shortForms = map[string]map[kmsg.ACLResourceType]string{
	"produce": {kmsg.ACLResourceTypeTopic: "write", kmsg.ACLResourceTypeTransactionalId: "write"},
	"consume": {kmsg.ACLResourceTypeTopic: "read", kmsg.ACLResourceTypeGroup: "read"},
}

// Operations returns the short forms and the names of Kafka's operations.
func Operations() []string {
	return slices.Concat(slices.Sorted(maps.Keys(shortForms)), operationNames[kmsg.ACLOperationAll:])
}

// OperationOn returns the operation that a word means for a type of resource, or "" if it is a short form without one.
func OperationOn(resource kmsg.ACLResourceType, word string) string {
	if short, ok := shortForms[word]; ok {
		return short[resource]
	}
	return word
}

// Grant allows or denies several operations on several resources.
type Grant struct {
	Principal  string
	Permission kmsg.ACLPermissionType
	Operations []string // some of Operations()
	Resources  []Resource
	Host       string // empty for all
}

// ErrNoResource is the error of a Grant without resources.
var ErrNoResource = errors.New("no resource is named")

// ACLs pairs each operation with the resources that have it. An operation or a resource without a partner is a mistake.
func (g Grant) ACLs() (acls []ACL, err error) {
	if _, err := netip.ParseAddr(g.Host); err != nil && g.Host != "" && g.Host != "*" && !strings.Contains(g.Host, "/") {
		return nil, fmt.Errorf("the host %s would match no client; give an IP address", g.Host)
	}
	unused := slices.Clone(g.Operations)
	for _, kind := range ResourceKinds {
		for _, resource := range g.Resources {
			if resource.Type != kind.Type {
				continue
			}
			a := ACL{Principal: g.Principal, Permission: g.Permission, Resource: resource, Host: cmp.Or(g.Host, "*")}
			for _, word := range g.Operations {
				if operation := OperationOn(kind.Type, word); slices.Contains(strings.Fields(kind.Operations), operation) {
					a.Operation = kmsg.ACLOperation(slices.Index(operationNames, operation))
					unused = slices.DeleteFunc(unused, func(w string) bool { return w == word })
					if !slices.Contains(acls, a) {
						acls = append(acls, a)
					}
				}
			}
			if a.Operation == kmsg.ACLOperationUnknown {
				return nil, fmt.Errorf("a %s has no operation %s; use one of: %s", kind.Name, strings.Join(g.Operations, ","), kind.Operations)
			}
		}
	}
	if len(acls) == 0 {
		return nil, ErrNoResource
	}
	if len(unused) > 0 {
		return nil, fmt.Errorf("none of the named resources has the operation %s; leave it out, or name another resource", unused[0])
	}
	return acls, nil
}
