package admin

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/naming"
)

// RoleName returns the name of a role without the prefix of its principal.
func RoleName(name string) string { return strings.TrimPrefix(name, naming.RolePrefix) }

// Membership returns the ACL with which the brokers store that a user is a member of a role; see meta.Membership.
func Membership(role, user string) ACL {
	resource := Resource{kmsg.ACLResourceTypeUser, kmsg.ACLResourcePatternTypeLiteral, naming.RolePrefix + role}
	return ACL{FullPrincipal(user), kmsg.ACLPermissionTypeAllow, kmsg.ACLOperationAll, resource, "*"}
}

// MemberOf returns the role if the ACL is a membership.
func (a ACL) MemberOf() (role string, ok bool) {
	role, ok = strings.CutPrefix(a.Resource.Name, naming.RolePrefix)
	return role, ok && a.Resource.Type == kmsg.ACLResourceTypeUser
}

// Role is the ACLs that make up a role.
type Role struct{ Memberships, Rights []ACL }

// Members returns the sorted principals of the members.
func (r Role) Members() []string {
	members := []string{}
	for _, a := range r.Memberships {
		members = append(members, a.Principal)
	}
	slices.Sort(members)
	return members
}

// Roles maps names to roles.
type Roles map[string]Role

// Names returns the sorted names.
func (r Roles) Names() []string { return slices.Sorted(maps.Keys(r)) }

// Roles returns the roles that have members or rights.
func (c *Client) Roles(ctx context.Context) (Roles, error) {
	acls, err := c.ACLs(ctx, nil)
	all := Roles{}
	for _, a := range acls {
		if name, ok := a.MemberOf(); ok {
			all[name] = Role{append(all[name].Memberships, a), all[name].Rights}
		} else if name, ok := strings.CutPrefix(a.Principal, naming.RolePrefix); ok {
			all[name] = Role{all[name].Memberships, append(all[name].Rights, a)}
		}
	}
	return all, err
}
