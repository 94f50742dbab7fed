package meta

import (
	"fmt"
	"math"
	"net/netip"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/naming"
)

const (
	// ClusterName is the name of the only resource of type CLUSTER.
	ClusterName = "kafka-cluster"
	// TwoPhaseCommit is the highest operation.
	TwoPhaseCommit = naming.TwoPhaseCommit

	literal  = kmsg.ACLResourcePatternTypeLiteral
	prefixed = kmsg.ACLResourcePatternTypePrefixed
)

// ReasonAgainst returns why an ACL cannot be created, as a message for the client, or "".
func (a ACL) ReasonAgainst() string {
	switch {
	case max(len(a.ResourceName), len(a.Principal), len(a.Host)) > math.MaxInt16: // DescribeAcls version 1 could not encode it
		return "The resource name, the principal or the host is too long"
	case a.ResourceType == kmsg.ACLResourceTypeCluster && a.ResourceName != ClusterName:
		return "The only valid name for the CLUSTER resource is " + ClusterName
	case a.ResourceName == "":
		return "Invalid empty resource name"
	case a.ResourceType < kmsg.ACLResourceTypeTopic || a.ResourceType > kmsg.ACLResourceTypeUser:
		return fmt.Sprint("Invalid resourceType ", a.ResourceType)
	case a.PatternType != literal && a.PatternType != prefixed:
		return fmt.Sprint("Invalid patternType ", a.PatternType)
	case a.Operation < kmsg.ACLOperationAll || a.Operation > TwoPhaseCommit:
		return fmt.Sprint("Invalid operation ", a.Operation)
	case a.Permission != kmsg.ACLPermissionTypeAllow && a.Permission != kmsg.ACLPermissionTypeDeny:
		return fmt.Sprint("Invalid permissionType ", a.Permission)
	case !strings.Contains(a.Principal, ":"):
		return fmt.Sprintf("The principal %.256q lacks a type; write it as User:NAME or Role:NAME", a.Principal)
	case a.NamesRole():
		return reasonAgainstMembership(a)
	}
	return reasonAgainstHost(a.Host)
}

// Denial returns the ACL as a denial, and whether it is one.
func (a ACL) Denial() (naming.Denial, bool) {
	return naming.Denial{Principal: a.Principal, Host: a.Host, Operation: a.Operation, ResourceType: a.ResourceType, Name: a.ResourceName,
		Prefixed: a.PatternType == prefixed}, a.Permission == kmsg.ACLPermissionTypeDeny
}

func reasonAgainstMembership(a ACL) string {
	switch {
	case !a.IsMembership():
		return "An ACL on a role adds a member. It must be LITERAL, and allow the operation ALL from the host *"
	case a.ResourceName == RolePrefix || a.ResourceName == RolePrefix+"*":
		return "The name of a role cannot be empty or *"
	case a.Principal == "User:*" || strings.HasPrefix(a.Principal, RolePrefix):
		return "The member of a role cannot be User:* or another role"
	}
	return ""
}

func reasonAgainstHost(host string) string {
	if host == "" {
		return "Host pattern cannot be null or empty"
	}
	if !strings.Contains(host, "/") {
		return ""
	}
	// Clients' addresses are compared in their IPv4 form, so a mapped range would never match.
	if network, err := netip.ParsePrefix(host); err != nil || network.Addr().Is4In6() {
		return fmt.Sprintf("Invalid CIDR notation '%.256s': write a range as 10.0.0.0/8 or 2001:db8::/32", host)
	}
	return ""
}
