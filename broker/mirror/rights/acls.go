package rights

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/extension/mirrors"
	"millrace/broker/meta"
	"millrace/broker/mirror/link"
	"millrace/broker/mirror/source"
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
	link              link.Link
	im                *meta.Image
	own               map[meta.ACL]bool
	mirrored, foreign []string // the sorted names of the local topics that are the mirror's, and of the others

	wanted                          map[meta.ACL]bool
	administrative, narrowed, roles int
}

func (p *Plan) compareACLs(l link.Link, im *meta.Image, acls []meta.ACL, topics []string) error {
	s := selection{link: l, im: im, own: l.ACLs(im), mirrored: topics, wanted: map[meta.ACL]bool{}}
	for _, t := range im.Topics() {
		_, mirrored := slices.BinarySearch(topics, im.Source(t).Name)
		if !mirrored && !t.Internal {
			s.foreign = append(s.foreign, t.Name)
		}
	}
	for _, a := range acls {
		if text := a.ResourceName + a.Principal + a.Host; a.ReasonAgainst() != "" || len(text) > maxNameBytes || !utf8.ValidString(text) {
			// Leaving out a denial would allow too much.
			return fmt.Errorf("the ACL of %s on %s is not supported", source.Quote(a.Principal), source.Quote(a.ResourceName))
		}
		s.add(a)
		if len(s.wanted) > maxACLs {
			return fmt.Errorf("there are more than %d", maxACLs)
		}
	}
	for a := range s.wanted {
		if !im.ACLs().Contains(a) {
			p.Changes.AddACLs = append(p.Changes.AddACLs, a)
		}
	}
	for a := range s.own {
		if !s.wanted[a] {
			p.Changes.RemoveACLs = append(p.Changes.RemoveACLs, a)
		}
	}
	p.ACLs = len(s.wanted)
	s.explain(p)
	return nil
}

func (s *selection) explain(p *Plan) {
	if s.administrative > 0 {
		p.warn("%d ACLs that administer the cluster are not copied; add those that you need with `millrace acl`", s.administrative)
	}
	if s.narrowed > 0 {
		p.warn("%d ACLs also cover topics that do not come from the source, so they are copied only for the mirrored ones", s.narrowed)
	}
	if s.roles > 0 {
		p.warn("%d members of roles are not copied, because those roles have other rights here; add them with `millrace role`", s.roles)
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
		if overlaps(s.link.Settings.Groups, a.Pattern) {
			s.wanted[a] = true
		}
	case a.IsMembership() && s.hasOtherRights(a.ResourceName):
		s.roles++
	case a.IsMembership(), a.ResourceType == kmsg.ACLResourceTypeTransactionalId,
		a.ResourceType == kmsg.ACLResourceTypeCluster && a.Permission == kmsg.ACLPermissionTypeAllow && slices.Contains(harmless, a.Operation):
		s.wanted[a] = true
	default:
		s.administrative++
	}
}

func (s *selection) hasOtherRights(role string) bool {
	return slices.ContainsFunc(s.im.ACLs().OfPrincipal(role), func(r *meta.AccessControlEntryRecord) bool { return !s.own[r.ACL] })
}

func (s *selection) addForTopics(a meta.ACL) {
	mirrored := covered(s.mirrored, a.Pattern)
	switch {
	case len(mirrored) == 0 && !overlaps(s.link.Settings.Topics, a.Pattern):
	// An ACL that is here stays, because an application that has moved may have created a topic by it.
	case len(covered(s.foreign, a.Pattern)) == 0 || s.im.ACLs().Contains(a):
		s.wanted[a] = true
	default:
		s.narrowed++
		for _, name := range mirrored {
			a.PatternType, a.ResourceName = kmsg.ACLResourcePatternTypeLiteral, name
			s.wanted[a] = true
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
func overlaps(f mirrors.Filter, p meta.Pattern) bool {
	if p.PatternType != kmsg.ACLResourcePatternTypePrefixed {
		return p.ResourceName == "*" || f.Matches(p.ResourceName)
	}
	return len(f.Include) == 0 || slices.ContainsFunc(f.Include, func(pattern string) bool {
		start, _, open := strings.Cut(pattern, "*")
		return strings.HasPrefix(start, p.ResourceName) || open && strings.HasPrefix(p.ResourceName, start)
	})
}
