package rights

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/feature/mirror/link"
	"millrace/broker/feature/mirror/mirrors"
	"millrace/broker/feature/mirror/source"
	"millrace/broker/meta"
)

func describeACLs(ctx context.Context, src *source.Cluster) (acls []meta.ACL, err error) {
	resp, err := source.Do[*kmsg.DescribeACLsResponse](ctx, src, source.AnyBroker, &kmsg.DescribeACLsRequest{
		ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	})
	if err != nil {
		return nil, err
	}
	for _, r := range resp.Resources {
		pattern := meta.Pattern{ResourceType: r.ResourceType, PatternType: r.ResourcePatternType, ResourceName: r.ResourceName}
		for _, a := range r.ACLs {
			acls = append(acls, meta.ACL{Pattern: pattern, Principal: a.Principal, Host: a.Host, Operation: a.Operation, Permission: a.PermissionType})
		}
	}
	return acls, source.CodeError(resp.ErrorCode)
}

// selection decides which of the source's ACLs are copied.
type selection struct {
	link link.Link
	im   *meta.Image
	own  map[meta.ACL]bool
	// The sorted names of the local topics that the mirror copies, of those that it has promoted, and of all that it does not copy.
	mirrored, promoted, foreign []string
	cuts                        cuts

	wanted          map[meta.ACL]bool
	deniedOnCluster map[kmsg.ACLOperation]bool
	// What is not copied as it is.
	narrowedDenials, memberships []meta.ACL
	administrative, narrowed     int
}

func newSelection(l link.Link, im *meta.Image, topics []string) *selection {
	s := &selection{
		link: l, im: im, own: l.ACLs(im), mirrored: slices.Clone(topics), wanted: map[meta.ACL]bool{}, deniedOnCluster: map[kmsg.ACLOperation]bool{},
		cuts: findCuts(l, im),
	}
	for _, t := range im.Topics() {
		_, mirrored := slices.BinarySearch(topics, im.Source(t).Name)
		switch {
		case s.cuts.originalOf[t.Name] != "":
		case mirrored && (!t.IsView() || l.Settings.Topics.Matches(t.Name)):
			s.mirrored = append(s.mirrored, t.Name)
		case !mirrored && (!t.Internal || t.Name == meta.AuditLog): // the other internal topics show no more than ACLs on groups do
			s.foreign = append(s.foreign, t.Name)
			if own, _ := l.Topic(im, im.Source(t).Name); own.Local(im) != nil {
				s.promoted = append(s.promoted, t.Name)
			}
		}
	}
	slices.Sort(s.mirrored)
	s.mirrored = slices.Compact(s.mirrored)
	return s
}

// isShared reports whether the cluster has topics of its own, and so users that the source knows nothing of.
func (s *selection) isShared() bool {
	return slices.ContainsFunc(s.foreign, func(name string) bool { return name != meta.AuditLog })
}

func (p *Plan) compareACLs(s *selection, acls []meta.ACL) error {
	for _, a := range acls {
		if text := a.ResourceName + a.Principal + a.Host; a.ReasonAgainst() != "" || len(text) > maxNameBytes || !utf8.ValidString(text) {
			// Leaving out a denial would allow too much.
			return fmt.Errorf("the ACL of %s on %s is not supported", source.Quote(a.Principal), source.Quote(a.ResourceName))
		}
		if a.ResourceType == kmsg.ACLResourceTypeCluster && a.Permission == kmsg.ACLPermissionTypeDeny {
			s.deniedOnCluster[a.Operation] = true
		}
	}
	for i := 0; i < len(acls) && len(s.wanted) <= maxACLs; i++ {
		s.add(acls[i])
	}
	s.keepPromoted()
	s.extendDenials()
	s.denyMembers()
	s.addForCuts()
	if len(s.wanted) > maxACLs {
		return fmt.Errorf("there are more than %d", maxACLs)
	}
	p.ReachesLocalGroups = s.isShared() && s.im.Config.Authorization.Enabled && len(s.link.Settings.Groups.Include) == 0
	for a := range s.wanted {
		switch {
		case s.im.ACLs().Contains(a):
		case p.ReachesLocalGroups && (a.ResourceType == kmsg.ACLResourceTypeGroup || a.ResourceType == kmsg.ACLResourceTypeTransactionalId):
			p.Withheld++
		default:
			p.Changes.AddACLs = append(p.Changes.AddACLs, a)
		}
	}
	for a := range s.own {
		if !s.wanted[a] {
			p.Changes.RemoveACLs = append(p.Changes.RemoveACLs, a)
		}
	}
	p.ACLs, p.exact.ACLs = len(s.wanted)-p.Withheld, s.narrowed+len(s.memberships)+p.Withheld == 0
	s.explain(p)
	s.noteRevoked(p, acls)
	return nil
}

// noteRevoked names the rights that only this cluster has on what a failback has made a copy. The link has not adopted them,
// so it cannot tell whether the source has revoked them or never had them.
func (s *selection) noteRevoked(p *Plan, acls []meta.ACL) {
	if !slices.ContainsFunc(s.link.TopicsIn(s.im, link.Copying), func(t link.Topic) bool { return t.Origin != "" }) {
		return
	}
	theirs := map[meta.ACL]bool{}
	for _, a := range acls {
		theirs[a] = true
	}
	var only []meta.ACL
	s.im.ACLs().Each(func(r *meta.AccessControlEntryRecord) {
		applies := r.IsMembership() || r.ResourceType == kmsg.ACLResourceTypeTransactionalId || r.ResourceType == kmsg.ACLResourceTypeCluster ||
			r.ResourceType == kmsg.ACLResourceTypeGroup && overlaps(s.link.Settings.Groups, r.Pattern) ||
			r.ResourceType == kmsg.ACLResourceTypeTopic && len(covered(s.mirrored, r.Pattern)) > 0
		if applies && r.Permission == kmsg.ACLPermissionTypeAllow && !theirs[r.ACL] && !s.own[r.ACL] {
			only = append(only, r.ACL)
		}
	})
	if len(only) > 0 {
		p.MayBeRevoked = fmt.Sprintf("ACLs or members of roles exist only here, and may have been deleted on the source: %s; "+
			"remove them with `millrace acl` or `millrace role`", describeSome(only))
	}
}

// describeSome names the principals and resources of the first ACLs.
func describeSome(acls []meta.ACL) string {
	const most = 5
	var texts []string
	for _, a := range acls {
		texts = append(texts, source.Quote(a.Principal+" on "+a.ResourceName))
	}
	slices.Sort(texts)
	return mirrors.JoinNames(slices.Compact(texts), most)
}

func (s *selection) explain(p *Plan) {
	if s.administrative > 0 {
		p.warn("%d ACLs that administer the cluster are not copied; add those that you need with `millrace acl`", s.administrative)
	}
	if s.narrowed > 0 {
		p.warn("%d ACLs also cover topics that do not come from the source, so they are copied only for the mirrored ones", s.narrowed)
	}
	if len(s.memberships) > 0 {
		p.warn("%d members of roles are not copied, because those roles have other rights here; add them with `millrace role`", len(s.memberships))
	}
	if p.ACLs > 0 && !s.im.Config.Authorization.Enabled {
		p.warn("the source has ACLs, but this cluster enforces none, so every client may read the copy; set authorizer.class.name")
	}
}

// harmless are the operations on the cluster that applications need.
var harmless = []kmsg.ACLOperation{kmsg.ACLOperationIdempotentWrite, kmsg.ACLOperationDescribe, kmsg.ACLOperationDescribeConfigs}

func (s *selection) add(a meta.ACL) {
	switch {
	case a.ResourceType == kmsg.ACLResourceTypeTopic:
		s.addForTopics(a)
	case a.ResourceType == kmsg.ACLResourceTypeGroup:
		for _, a.Pattern = range restrict(s.link.Settings.Groups, a.Pattern) {
			s.wanted[a] = true
		}
	case a.IsMembership() && s.hasOtherRights(a.ResourceName):
		s.memberships = append(s.memberships, a)
	case a.IsMembership(), a.ResourceType == kmsg.ACLResourceTypeTransactionalId,
		// A denial on the cluster could lock out its administrators, so what it restricts is left out with it.
		a.ResourceType == kmsg.ACLResourceTypeCluster && slices.Contains(harmless, a.Operation) &&
			!s.deniedOnCluster[a.Operation] && !s.deniedOnCluster[kmsg.ACLOperationAll]:
		s.wanted[a] = true
	default:
		s.administrative++
	}
}

func (s *selection) hasOtherRights(principal string) bool {
	return slices.ContainsFunc(s.im.ACLs().OfPrincipal(principal), func(r *meta.AccessControlEntryRecord) bool { return !s.own[r.ACL] })
}

// internalPrefix begins the names of internal topics, also of those that do not exist yet.
const internalPrefix = "__"

func (s *selection) addForTopics(a meta.ACL) {
	if a.PatternType == kmsg.ACLResourcePatternTypeLiteral && meta.IsInternal(a.ResourceName) {
		s.administrative++
		return
	}
	var kept []meta.Pattern
	narrowed := false
	for _, p := range restrict(s.link.Settings.Topics, a.Pattern) {
		if s.mayKeep(a, p) {
			kept = append(kept, p)
		} else {
			narrowed = true
		}
	}
	for rest := covered(s.mirrored, a.Pattern); len(rest) > 0; {
		if i := slices.IndexFunc(kept, func(p meta.Pattern) bool { return len(covered(rest[:1], p)) > 0 }); i >= 0 {
			rest = rest[len(covered(rest, kept[i])):]
		} else {
			s.want(a, kmsg.ACLResourcePatternTypeLiteral, rest[0])
			rest = rest[1:]
		}
	}
	for _, p := range kept {
		s.want(a, p.PatternType, p.ResourceName)
	}
	if narrowed {
		s.narrowed++
	}
	if narrowed && a.Permission == kmsg.ACLPermissionTypeDeny {
		s.narrowedDenials = append(s.narrowedDenials, a)
	}
}

func (s *selection) want(a meta.ACL, kind kmsg.ACLResourcePatternType, name string) {
	a.PatternType, a.ResourceName = kind, name
	s.wanted[a] = true
}

// mayKeep reports whether a's right can be given on all topics of a pattern, now and later.
func (s *selection) mayKeep(a meta.ACL, p meta.Pattern) bool {
	a.Pattern = p
	// An application that has moved may have created topics by an ACL that is here.
	return s.isFree(p) || s.im.ACLs().Contains(a) && (!s.own[a] || len(covered(s.promoted, p)) > 0)
}

// isFree reports whether a pattern covers no topic of this cluster's own, and does not aim at its internal ones.
func (s *selection) isFree(p meta.Pattern) bool {
	prefixed := p.PatternType == kmsg.ACLResourcePatternTypePrefixed
	internal := meta.IsInternal(p.ResourceName) || prefixed && (p.ResourceName == "_" || strings.HasPrefix(p.ResourceName, internalPrefix))
	return !internal && !s.cuts.cutOnly[p.ResourceName] && len(covered(s.foreign, p)) == 0
}

// keepPromoted keeps the ACLs that concern only topics that have moved here, whatever becomes of them on the source.
func (s *selection) keepPromoted() {
	for a := range s.own {
		if a.ResourceType == kmsg.ACLResourceTypeTopic && len(covered(s.promoted, a.Pattern)) > 0 && len(covered(s.mirrored, a.Pattern)) == 0 {
			s.wanted[a] = true
		}
	}
}

// denyMembers gives the denials of a role to the members that are not copied.
func (s *selection) denyMembers() {
	denials := map[string][]meta.ACL{}
	for a := range s.wanted {
		if a.Permission == kmsg.ACLPermissionTypeDeny {
			denials[a.Principal] = append(denials[a.Principal], a)
		}
	}
	for i := 0; i < len(s.memberships) && len(s.wanted) <= maxACLs; i++ {
		for _, a := range denials[s.memberships[i].ResourceName] {
			a.Principal = s.memberships[i].Principal
			s.wanted[a] = true
		}
	}
}

// extendDenials repeats the denials that were narrowed for the prefixes that were not, so that they cover later topics too.
func (s *selection) extendDenials() {
	var prefixes []string
	for a := range s.wanted {
		if a.ResourceType == kmsg.ACLResourceTypeTopic && a.PatternType == kmsg.ACLResourcePatternTypePrefixed {
			prefixes = append(prefixes, a.ResourceName)
		}
	}
	slices.Sort(prefixes)
	prefixes = slices.DeleteFunc(slices.Compact(prefixes), func(prefix string) bool {
		return len(covered(s.foreign, meta.Pattern{PatternType: kmsg.ACLResourcePatternTypePrefixed, ResourceName: prefix})) > 0
	})
	for i := 0; i < len(s.narrowedDenials) && len(s.wanted) <= maxACLs; i++ {
		for _, prefix := range covered(prefixes, s.narrowedDenials[i].Pattern) {
			s.want(s.narrowedDenials[i], kmsg.ACLResourcePatternTypePrefixed, prefix)
		}
	}
}

// covered returns those of the sorted names that a pattern applies to.
func covered(names []string, p meta.Pattern) []string {
	prefixed := p.PatternType == kmsg.ACLResourcePatternTypePrefixed
	if !prefixed && p.ResourceName == "*" {
		return names
	}
	first, _ := slices.BinarySearch(names, p.ResourceName)
	n, _ := slices.BinarySearchFunc(names[first:], p.ResourceName, func(name, wanted string) int {
		if name == wanted || prefixed && strings.HasPrefix(name, wanted) {
			return -1
		}
		return 1
	})
	return names[first : first+n]
}

// overlaps reports whether a pattern may apply to a name that a filter selects.
func overlaps(f mirrors.Filter, p meta.Pattern) bool { return len(restrict(f, p)) > 0 }

// restrict returns the parts of a pattern that may apply to the names that a filter selects. They go beyond those names only
// where the filter has exclusions, or text after a *.
func restrict(f mirrors.Filter, p meta.Pattern) (parts []meta.Pattern) {
	prefix := p.ResourceName
	switch {
	case p.PatternType == kmsg.ACLResourcePatternTypePrefixed:
	case p.ResourceName == "*":
		prefix = ""
	case f.Matches(p.ResourceName):
		return []meta.Pattern{p}
	default:
		return nil
	}
	for _, pattern := range f.Include {
		start, _, open := strings.Cut(pattern, "*")
		switch {
		case open && strings.HasPrefix(prefix, start):
			return []meta.Pattern{p}
		case !strings.HasPrefix(start, prefix) || start == "":
		case open:
			parts = append(parts, meta.Pattern{ResourceType: p.ResourceType, PatternType: kmsg.ACLResourcePatternTypePrefixed, ResourceName: start})
		default:
			parts = append(parts, meta.Pattern{ResourceType: p.ResourceType, PatternType: kmsg.ACLResourcePatternTypeLiteral, ResourceName: start})
		}
	}
	if len(f.Include) == 0 {
		return []meta.Pattern{p}
	}
	return parts
}
