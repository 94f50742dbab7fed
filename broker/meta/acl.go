package meta

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Pattern selects the resources to which an ACL applies.
type Pattern struct {
	ResourceType kmsg.ACLResourceType        `json:"resource_type"`
	PatternType  kmsg.ACLResourcePatternType `json:"pattern_type"`
	ResourceName string                      `json:"resource_name"`
}

// ACL allows or denies one operation on the resources of a pattern.
type ACL struct {
	Pattern
	Principal  string                 `json:"principal"`
	Host       string                 `json:"host"`
	Operation  kmsg.ACLOperation      `json:"operation"`
	Permission kmsg.ACLPermissionType `json:"permission"`
}

// ACLOf returns the ACL that an entry of a CreateAcls request describes.
func ACLOf(c kmsg.CreateACLsRequestCreation) ACL {
	return ACL{Pattern{c.ResourceType, c.ResourcePatternType, c.ResourceName}, c.Principal, c.Host, c.Operation, c.PermissionType}
}

// Membership returns the ACL that makes principal a member of role, which includes RolePrefix. Roles are stored as
// ACLs so that they need neither a record nor an API that Kafka's tools do not know.
func Membership(role, principal string) ACL {
	pattern := Pattern{kmsg.ACLResourceTypeUser, kmsg.ACLResourcePatternTypeLiteral, role}
	return ACL{pattern, principal, "*", kmsg.ACLOperationAll, kmsg.ACLPermissionTypeAllow}
}

// NamesRole reports whether the resource of the pattern is a role.
func (p Pattern) NamesRole() bool {
	return p.ResourceType == kmsg.ACLResourceTypeUser && strings.HasPrefix(p.ResourceName, RolePrefix)
}

// IsMembership reports whether Membership makes this ACL.
func (a ACL) IsMembership() bool {
	return a.NamesRole() && a == Membership(a.ResourceName, a.Principal)
}

// AccessControlEntryRecord adds an ACL.
type AccessControlEntryRecord struct {
	ID ID
	ACL
}

// RemoveAccessControlEntryRecord removes an ACL.
type RemoveAccessControlEntryRecord struct{ ID ID }

// ACLSet holds all ACLs of an image. It is immutable, and so is everything that its methods return. Successive images
// have the same set until an ACL changes.
type ACLSet struct {
	byID     shards[ID, *AccessControlEntryRecord]
	byGrant  shards[grant, []*AccessControlEntryRecord]
	patterns shards[Pattern, int]     // the number of ACLs
	roles    shards[string, []string] // by member
	// prefixCounts has the number of prefixed ACLs by the length of the prefix, and prefixLengths its sorted keys.
	prefixCounts  map[int]int
	prefixLengths []int

	// byPrincipal is built on first use. One principal may have most ACLs, and each commit would copy that list.
	byPrincipal     map[string][]*AccessControlEntryRecord
	byPrincipalOnce sync.Once
}

// grant is the key of the ACLs that differ only in host, operation and permission.
type grant struct {
	Pattern
	principal string
}

func (p Pattern) hash() uint64 { return hashString(p.ResourceName) }
func (g grant) hash() uint64   { return g.Pattern.hash() + 31*hashString(g.principal) }

var noACLs ACLSet

// ACLs returns the image's ACLs.
func (im *Image) ACLs() *ACLSet { return cmp.Or(im.security.acls, &noACLs) }

// Len returns the number of ACLs.
func (s *ACLSet) Len() int { return s.byID.size }

// Each calls f for every ACL, in no order.
func (s *ACLSet) Each(f func(*AccessControlEntryRecord)) {
	s.byID.each(func(_ ID, r *AccessControlEntryRecord) { f(r) })
}

// HasPattern reports whether any ACL has exactly this pattern.
func (s *ACLSet) HasPattern(p Pattern) bool { return s.patterns.at(p.hash())[p] > 0 }

// Of returns the ACLs that have exactly this pattern and principal.
func (s *ACLSet) Of(p Pattern, principal string) []*AccessControlEntryRecord {
	g := grant{p, principal}
	return s.byGrant.at(g.hash())[g]
}

// Contains reports whether the set has an ACL that equals a.
func (s *ACLSet) Contains(a ACL) bool {
	return slices.ContainsFunc(s.Of(a.Pattern, a.Principal), func(r *AccessControlEntryRecord) bool { return r.ACL == a })
}

// PrefixLengths returns the lengths that the names of prefixed patterns have, in ascending order.
func (s *ACLSet) PrefixLengths() []int { return s.prefixLengths }

// Roles returns the roles of which principal is a member, each with RolePrefix.
func (s *ACLSet) Roles(principal string) []string {
	return s.roles.at(hashString(principal))[principal]
}

// OfPrincipal returns the ACLs that name exactly this principal. The first call on a set reads all its ACLs, so an
// event loop must not call it.
func (s *ACLSet) OfPrincipal(principal string) []*AccessControlEntryRecord {
	s.byPrincipalOnce.Do(func() {
		s.byPrincipal = make(map[string][]*AccessControlEntryRecord)
		s.Each(func(r *AccessControlEntryRecord) { s.byPrincipal[r.Principal] = append(s.byPrincipal[r.Principal], r) })
	})
	return s.byPrincipal[principal]
}

// aclEdit changes a copy of an ACLSet.
type aclEdit struct {
	byID         *shardEdit[ID, *AccessControlEntryRecord]
	byGrant      *shardEdit[grant, []*AccessControlEntryRecord]
	patterns     *shardEdit[Pattern, int]
	roles        *shardEdit[string, []string]
	prefixCounts map[int]int
}

func (d *draft) acls() *aclEdit {
	if d.security.acls == nil {
		s := d.base.ACLs()
		d.security.acls = &aclEdit{editOf(&s.byID), editOf(&s.byGrant), editOf(&s.patterns), editOf(&s.roles), writableCopy(s.prefixCounts)}
	}
	return d.security.acls
}

func (e *aclEdit) finish() *ACLSet {
	return &ACLSet{
		byID: e.byID.next, byGrant: e.byGrant.next, patterns: e.patterns.next, roles: e.roles.next,
		prefixCounts: e.prefixCounts, prefixLengths: slices.Sorted(maps.Keys(e.prefixCounts)),
	}
}

func (e *aclEdit) add(r *AccessControlEntryRecord) {
	e.remove(r.ID)
	e.byID.put(hashID(r.ID), r.ID, r)
	g := grant{r.Pattern, r.Principal}
	addToList(e.byGrant, g.hash(), g, r)
	if r.IsMembership() {
		addToList(e.roles, hashString(r.Principal), r.Principal, r.ResourceName)
	}
	e.count(r.Pattern, 1)
}

func (e *aclEdit) remove(id ID) {
	r, ok := e.byID.next.at(hashID(id))[id]
	if !ok {
		return
	}
	e.byID.remove(hashID(id), id)
	g := grant{r.Pattern, r.Principal}
	removeFromList(e.byGrant, g.hash(), g, r)
	if r.IsMembership() {
		removeFromList(e.roles, hashString(r.Principal), r.Principal, r.ResourceName)
	}
	e.count(r.Pattern, -1)
}

func (e *aclEdit) count(p Pattern, delta int) {
	if n := e.patterns.next.at(p.hash())[p]; n+delta > 0 {
		e.patterns.put(p.hash(), p, n+delta)
	} else {
		e.patterns.remove(p.hash(), p)
	}
	if p.PatternType != kmsg.ACLResourcePatternTypePrefixed {
		return
	}
	length := len(p.ResourceName)
	if e.prefixCounts[length] += delta; e.prefixCounts[length] == 0 {
		delete(e.prefixCounts, length)
	}
}

func (r *AccessControlEntryRecord) apply(d *draft) error {
	d.acls().add(r)
	return nil
}

func (r *RemoveAccessControlEntryRecord) apply(d *draft) error {
	d.acls().remove(r.ID)
	return nil
}

func (r *AccessControlEntryRecord) layout(c *codec) {
	c.untagged(keyAccessControlEntry, &r.ID, (*int8)(&r.ResourceType), &r.ResourceName, (*int8)(&r.PatternType),
		&r.Principal, &r.Host, (*int8)(&r.Operation), (*int8)(&r.Permission))
}

func (r *RemoveAccessControlEntryRecord) layout(c *codec) {
	c.untagged(keyRemoveAccessControlEntry, &r.ID)
}
