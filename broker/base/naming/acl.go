package naming

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/textfile"
	"millrace/net/wire"
)

// TwoPhaseCommit is the operation of KIP-939, which kmsg does not name. It is the highest operation.
const TwoPhaseCommit kmsg.ACLOperation = 15

// OperationsOn lists the operations that mean something for each type of resource.
var OperationsOn = map[kmsg.ACLResourceType][]kmsg.ACLOperation{
	kmsg.ACLResourceTypeTopic: {
		kmsg.ACLOperationRead, kmsg.ACLOperationWrite, kmsg.ACLOperationCreate, kmsg.ACLOperationDelete, kmsg.ACLOperationAlter,
		kmsg.ACLOperationDescribe, kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs,
	},
	kmsg.ACLResourceTypeGroup: {
		kmsg.ACLOperationRead, kmsg.ACLOperationDelete, kmsg.ACLOperationDescribe, kmsg.ACLOperationDescribeConfigs,
		kmsg.ACLOperationAlterConfigs,
	},
	kmsg.ACLResourceTypeCluster: {
		kmsg.ACLOperationCreate, kmsg.ACLOperationAlter, kmsg.ACLOperationDescribe, kmsg.ACLOperationClusterAction,
		kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs, kmsg.ACLOperationIdempotentWrite,
	},
	kmsg.ACLResourceTypeTransactionalId: {kmsg.ACLOperationWrite, kmsg.ACLOperationDescribe, TwoPhaseCommit},
	kmsg.ACLResourceTypeDelegationToken: {kmsg.ACLOperationDescribe},
	kmsg.ACLResourceTypeUser:            {kmsg.ACLOperationCreateTokens, kmsg.ACLOperationDescribeTokens},
}

// Denial is a DENY ACL. One that matches nothing gives false safety.
type Denial struct {
	Principal, Host string
	Operation       kmsg.ACLOperation
	ResourceType    kmsg.ACLResourceType
	Name            string
	Prefixed        bool
}

// MatchesNoClient returns why no client can have the denial's principal and host, or "". CreateAcls refuses such a denial. Mirrors and
// restores copy it, because they would otherwise stop at an ACL that has no effect.
func (d Denial) MatchesNoClient() string {
	address, notAddress := netip.ParseAddr(d.Host)
	_, notRange := netip.ParsePrefix(d.Host)
	switch {
	case d.Host != "*" && notRange != nil && (notAddress != nil || address.Unmap().IsUnspecified()):
		return fmt.Sprintf("no client has the host %+.100q; give an IP address, a range such as 10.0.0.0/8, or *", d.Host)
	case !strings.HasPrefix(d.Principal, wire.UserType) && !strings.HasPrefix(d.Principal, RolePrefix):
		return fmt.Sprintf("no client has the principal %+.100q; write it as User:NAME or Role:NAME", d.Principal)
	}
	return ""
}

// Warning returns why the denial probably matches nothing, or "". Only the cases of MatchesNoClient can be refused: Kafka's clients pair
// every operation with every resource, and users, groups and the subjects that follow a topic's ACLs may have any name.
func (d Denial) Warning() string {
	if reason := d.MatchesNoClient(); reason != "" {
		return reason
	}
	_, who, _ := strings.Cut(d.Principal, ":")
	everyName := d.Name == "*" && !d.Prefixed
	switch {
	case d.Operation != kmsg.ACLOperationAll && !slices.Contains(OperationsOn[d.ResourceType], d.Operation):
		return "this type of resource does not have the operation"
	case strings.Contains(who, "*") && d.Principal != wire.UserType+"*":
		return "the * in the principal is no wildcard; only User:* is one"
	case who == "" || who != strings.TrimSpace(who) || textfile.CheckVisible(who) != nil:
		return "the principal's name is empty, begins or ends with a space, or has an invisible character"
	case everyName:
	case strings.Contains(d.Name, "*"):
		return "the * in the name is no wildcard; use a prefixed pattern without it, or the literal name *"
	case d.Name != strings.TrimSpace(d.Name) || textfile.CheckVisible(d.Name) != nil:
		return "the name begins or ends with a space, or has an invisible character"
	case d.ResourceType == kmsg.ACLResourceTypeTopic && (len(d.Name) > MaxTopicName || slices.ContainsFunc([]byte(d.Name), isNoTopicChar)):
		return "no topic can have this name"
	}
	return ""
}

func isNoTopicChar(c byte) bool { return !isTopicChar(c) }
