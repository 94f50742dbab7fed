package meta

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ACLFilter selects ACLs to describe or delete. A nil string and an enum's ANY match everything.
type ACLFilter kmsg.DeleteACLsRequestFilter

// Validate returns an error, worded for the client, if the filter has an unknown enum value.
func (f *ACLFilter) Validate() error {
	switch {
	case f.ResourceType < kmsg.ACLResourceTypeAny || f.ResourceType > kmsg.ACLResourceTypeUser,
		f.ResourcePatternType < kmsg.ACLResourcePatternTypeAny || f.ResourcePatternType > prefixed:
		return errors.New("the filter has an unknown resource type or pattern type")
	case f.Operation < kmsg.ACLOperationAny || f.Operation > TwoPhaseCommit,
		f.PermissionType < kmsg.ACLPermissionTypeAny || f.PermissionType > kmsg.ACLPermissionTypeAllow:
		return errors.New("the filter has an unknown operation or permission type")
	}
	return nil
}

// IsIndexed reports whether Select finds the filter's ACLs without reading all others.
func (f *ACLFilter) IsIndexed() bool {
	return f.ResourceType != kmsg.ACLResourceTypeAny && f.ResourcePatternType >= literal && f.ResourceName != nil && f.Principal != nil
}

// Select returns the ACLs that the filter matches. Those with the same pattern are adjacent.
func (f *ACLFilter) Select(acls *ACLSet) (found []*AccessControlEntryRecord) {
	add := func(r *AccessControlEntryRecord) {
		if f.matchesPattern(r.Pattern) && f.matchesEntry(&r.ACL) {
			found = append(found, r)
		}
	}
	if f.IsIndexed() {
		// Tools delete ACLs with one such filter each, which must not read all ACLs.
		p := Pattern{ResourceType: f.ResourceType, PatternType: f.ResourcePatternType, ResourceName: *f.ResourceName}
		for _, r := range acls.Of(p, *f.Principal) {
			add(r)
		}
	} else {
		acls.Each(add)
	}
	slices.SortFunc(found, func(a, b *AccessControlEntryRecord) int {
		return cmp.Or(
			cmp.Compare(a.ResourceType, b.ResourceType), cmp.Compare(a.ResourceName, b.ResourceName), cmp.Compare(a.PatternType, b.PatternType),
			cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.Host, b.Host),
			cmp.Compare(a.Operation, b.Operation), cmp.Compare(a.Permission, b.Permission))
	})
	return found
}

// matchesPattern compares names as text, except for the pattern type MATCH. That selects the ACLs that apply to the
// resource with the filter's name.
func (f *ACLFilter) matchesPattern(p Pattern) bool {
	switch {
	case f.ResourceType != kmsg.ACLResourceTypeAny && f.ResourceType != p.ResourceType,
		f.ResourcePatternType >= literal && f.ResourcePatternType != p.PatternType:
		return false
	case f.ResourceName == nil || *f.ResourceName == p.ResourceName:
		return true
	case f.ResourcePatternType != kmsg.ACLResourcePatternTypeMatch:
		return false
	case p.PatternType == prefixed:
		return strings.HasPrefix(*f.ResourceName, p.ResourceName)
	}
	return p.ResourceName == "*"
}

func (f *ACLFilter) matchesEntry(a *ACL) bool {
	return (f.Principal == nil || *f.Principal == a.Principal) && (f.Host == nil || *f.Host == a.Host) &&
		(f.Operation == kmsg.ACLOperationAny || f.Operation == a.Operation) &&
		(f.PermissionType == kmsg.ACLPermissionTypeAny || f.PermissionType == a.Permission)
}
