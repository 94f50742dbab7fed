package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/naming"
)

// Resource is the resources of one type that an ACL is about.
type Resource struct {
	Type    kmsg.ACLResourceType
	Pattern kmsg.ACLResourcePatternType
	Name    string
}

// Cluster is the only resource of its type.
var Cluster = Resource{kmsg.ACLResourceTypeCluster, kmsg.ACLResourcePatternTypeLiteral, "kafka-cluster"}

// ParseResource takes a name that ends with * for a prefix.
func ParseResource(kind kmsg.ACLResourceType, name string) Resource {
	if prefix, ok := strings.CutSuffix(name, "*"); ok && prefix != "" {
		return Resource{kind, kmsg.ACLResourcePatternTypePrefixed, prefix}
	}
	return Resource{kind, kmsg.ACLResourcePatternTypeLiteral, name}
}

// Covers reports whether r includes all of other.
func (r Resource) Covers(other Resource) bool {
	if r.Pattern == kmsg.ACLResourcePatternTypePrefixed {
		return r.Type == other.Type && strings.HasPrefix(other.Name, r.Name)
	}
	return r.Type == other.Type && (r.Name == "*" || r == other)
}

// ACL is one entry. It is comparable, and has the fields of Kafka's requests.
type ACL struct {
	Principal  string
	Permission kmsg.ACLPermissionType
	Operation  kmsg.ACLOperation
	Resource   Resource
	Host       string
}

// ListedACL is an ACL in words.
type ListedACL struct {
	Principal  string `json:"principal"`
	Permission string `json:"permission"`
	Operation  string `json:"operation"`
	Resource   string `json:"resource"`
	Name       string `json:"name"`
	Prefix     bool   `json:"prefix"`
	Host       string `json:"host"`
	Warning    string `json:"warning,omitempty"` // why a denial probably matches nothing
}

// Listed returns the ACL in the words of the command line.
func (a ACL) Listed() ListedACL {
	word := func(s fmt.Stringer) string { return strings.ReplaceAll(strings.ToLower(s.String()), "_", "-") }
	operation := word(a.Operation)
	if a.Operation >= kmsg.ACLOperationAll && int(a.Operation) < len(operationNames) {
		operation = operationNames[a.Operation]
	}
	r := a.Resource
	l := ListedACL{a.Principal, word(a.Permission), operation, word(r.Type), r.Name, r.Pattern == kmsg.ACLResourcePatternTypePrefixed, a.Host, ""}
	if d, denies := a.denial(); denies {
		l.Warning = d.Warning()
	}
	return l
}

func (a ACL) denial() (naming.Denial, bool) {
	return naming.Denial{Principal: a.Principal, Host: a.Host, Operation: a.Operation, ResourceType: a.Resource.Type, Name: a.Resource.Name,
		Prefixed: a.Resource.Pattern == kmsg.ACLResourcePatternTypePrefixed}, a.Permission == kmsg.ACLPermissionTypeDeny
}

// CheckNew returns the reason why the brokers would refuse an ACL that passes Check, unless they have it already.
func (a ACL) CheckNew() error {
	if d, denies := a.denial(); denies && d.MatchesNoClient() != "" {
		return errors.New("the denial would never apply: " + d.MatchesNoClient())
	}
	return nil
}

// Parse is the inverse of Listed. It refuses what the brokers would refuse.
func (l ListedACL) Parse() (ACL, error) {
	a := ACL{Principal: l.Principal, Host: cmp.Or(l.Host, "*"), Resource: Resource{Pattern: kmsg.ACLResourcePatternTypeLiteral, Name: l.Name}}
	if l.Prefix {
		a.Resource.Pattern = kmsg.ACLResourcePatternTypePrefixed
	}
	a.Permission, _ = kmsg.ParseACLPermissionType(l.Permission) // an unknown word is refused below
	a.Resource.Type, _ = kmsg.ParseACLResourceType(l.Resource)
	a.Operation = kmsg.ACLOperation(max(slices.Index(operationNames, l.Operation), 0))
	return a, a.Check()
}

// Check returns the reason why the brokers would refuse to create the ACL. Their request cannot only validate; see meta.ACL.ReasonAgainst.
func (a ACL) Check() error {
	r := a.Resource
	role, isMembership := a.MemberOf()
	network, notNetwork := netip.ParsePrefix(a.Host)
	switch {
	case r.Name == "" || max(len(r.Name), len(a.Principal), len(a.Host)) > math.MaxInt16:
		return errors.New("the name is empty, or the name, the principal or the host is too long")
	case r.Type < kmsg.ACLResourceTypeTopic || r.Type > kmsg.ACLResourceTypeUser || a.Operation < kmsg.ACLOperationAll:
		return errors.New("the type of the resource or the operation is unknown")
	case r.Type == Cluster.Type && r.Name != Cluster.Name:
		return errors.New("the name of the cluster is " + Cluster.Name)
	case a.Permission != kmsg.ACLPermissionTypeAllow && a.Permission != kmsg.ACLPermissionTypeDeny:
		return errors.New("the permission must be allow or deny")
	case !strings.Contains(a.Principal, ":"):
		return errors.New("the principal lacks a type; write it as User:NAME or Role:NAME")
	case isMembership && (role == "" || role == "*" || a.Principal == "User:*" || strings.HasPrefix(a.Principal, naming.RolePrefix)):
		return errors.New("a role needs a name other than *, and its member cannot be User:* or another role")
	case isMembership && a != Membership(role, a.Principal):
		return errors.New("an ACL on a role adds a member, so it must be literal and allow all from the host *")
	case strings.Contains(a.Host, "/") && (notNetwork != nil || network.Addr().Is4In6()):
		return errors.New("write a range of hosts as 10.0.0.0/8 or 2001:db8::/32")
	}
	return nil
}

// CompareACLs orders ACLs by principal, and then by resource.
func CompareACLs(a, b ACL) int {
	return cmp.Or(cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.Resource.Type, b.Resource.Type),
		cmp.Compare(a.Resource.Name, b.Resource.Name), cmp.Compare(a.Resource.Pattern, b.Resource.Pattern),
		cmp.Compare(a.Permission, b.Permission), cmp.Compare(a.Operation, b.Operation), cmp.Compare(a.Host, b.Host))
}

// FullPrincipal takes a name without a type for a user's.
func FullPrincipal(name string) string {
	kind, rest, ok := strings.Cut(name, ":")
	for _, known := range []string{"User", "Role"} {
		if ok && strings.EqualFold(kind, known) { // the broker would accept user:alice, which matches nobody
			return known + ":" + rest
		}
	}
	if ok && !strings.Contains(kind, "=") {
		return name
	}
	return "User:" + name
}

// ACLs returns the ACLs of a principal, or all if principal is nil. They include the memberships of roles.
func (c *Client) ACLs(ctx context.Context, principal *string) ([]ACL, error) {
	return describeACLs(ctx, Seed(c.kafka), principal)
}

func describeACLs(ctx context.Context, broker kmsg.Requestor, principal *string) (acls []ACL, err error) {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.ResourceType, req.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
	req.Principal, req.Operation, req.PermissionType = principal, kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	resp, err := Checked(req.RequestWith(ctx, broker))
	if err != nil {
		return nil, fmt.Errorf("list ACLs: %w", err)
	}
	for _, r := range resp.Resources {
		for _, a := range r.ACLs {
			acls = append(acls, ACL{a.Principal, a.PermissionType, a.Operation, Resource{r.ResourceType, r.ResourcePatternType, r.ResourceName}, a.Host})
		}
	}
	return acls, nil
}

// CheckNewACLs refuses all ACLs if one is invalid. The brokers would create the others, such as a right without its exception.
func CheckNewACLs(acls []ACL) error {
	for _, a := range acls {
		if err := cmp.Or(a.Check(), a.CheckNew()); err != nil {
			return refuse("invalid ACL of %.300s: %v", a.Principal, err)
		}
	}
	return nil
}

// CreateACLs adds at least one ACL.
func (c *Client) CreateACLs(ctx context.Context, acls []ACL) error {
	if err := CheckNewACLs(acls); err != nil {
		return err
	}
	req := kmsg.NewPtrCreateACLsRequest()
	for _, a := range acls {
		req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{Principal: a.Principal, PermissionType: a.Permission,
			Operation: a.Operation, ResourceType: a.Resource.Type, ResourcePatternType: a.Resource.Pattern, ResourceName: a.Resource.Name, Host: a.Host})
	}
	return c.changeACLs(ctx, "add", acls, true, func() error {
		resp, err := req.RequestWith(ctx, c.kafka)
		if err != nil {
			return err
		}
		for _, r := range resp.Results {
			err = cmp.Or(err, ResponseError(r.ErrorCode, r.ErrorMessage))
		}
		return err
	})
}

// DeleteACLs deletes at least one ACL. It sends an exact filter for each, so that it deletes only what the user has seen.
func (c *Client) DeleteACLs(ctx context.Context, acls []ACL) error {
	req := kmsg.NewPtrDeleteACLsRequest()
	for _, a := range acls {
		req.Filters = append(req.Filters, kmsg.DeleteACLsRequestFilter{Principal: &a.Principal, PermissionType: a.Permission,
			Operation: a.Operation, ResourceType: a.Resource.Type, ResourcePatternType: a.Resource.Pattern, ResourceName: &a.Resource.Name, Host: &a.Host})
	}
	return c.changeACLs(ctx, "delete", acls, false, func() error {
		resp, err := req.RequestWith(ctx, c.kafka)
		if err != nil {
			return err
		}
		for _, r := range resp.Results {
			err = cmp.Or(err, ResponseError(r.ErrorCode, r.ErrorMessage))
			for _, m := range r.MatchingACLs {
				err = cmp.Or(err, ResponseError(m.ErrorCode, m.ErrorMessage))
			}
		}
		return err
	})
}

// changeACLs retries send, and then waits until the last of the ACLs is present or absent at every broker.
func (c *Client) changeACLs(ctx context.Context, verb string, acls []ACL, present bool, send func() error) error {
	if err := c.Retry(ctx, send); err != nil {
		return fmt.Errorf("%s ACLs: %w", verb, err)
	}
	last := acls[len(acls)-1]
	c.awaitBrokers(ctx, func(ctx context.Context, broker kmsg.Requestor) (bool, error) {
		known, err := describeACLs(ctx, broker, &last.Principal)
		return slices.Contains(known, last) == present, err
	})
	return nil
}
