package rights

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/feature/mirror/link"
	"millrace/broker/feature/mirror/mirrors"
	"millrace/broker/feature/mirror/source"
	"millrace/broker/meta"
)

// Adopt returns the plan by which a failback makes the mirror the owner of the local ACLs and quotas that concern only its topics.
// Compare then removes those that the source has revoked. topics are as for Compare. exact says whether the source had copied this
// cluster's ACLs and quotas unchanged. If not, one that it lacks may never have been there, so it stays.
func Adopt(ctx context.Context, src *source.Cluster, l link.Link, im *meta.Image, topics []string, exact mirrors.Exact) (p Plan) {
	s := newSelection(l, im, topics)
	if !l.Settings.NoACLs {
		if theirs, err := describeACLs(ctx, src); err == nil { // Compare reports the error
			p.adoptACLs(s, theirs, exact.ACLs)
		}
	}
	if l.Settings.NoQuotas || s.isShared() || !exact.Quotas {
		return p
	}
	for _, entity := range im.Quotas().Entities() {
		for key, value := range im.Quotas().Of(entity) {
			if q := (link.Quota{Entity: entity, Key: key, Value: value}); !s.limitsOthers(q) {
				p.Changes.AdoptQuotas = append(p.Changes.AdoptQuotas, q)
			}
		}
	}
	return p
}

// adoptACLs leaves out what the source lacks if its removal could allow more.
func (p *Plan) adoptACLs(s *selection, theirs []meta.ACL, exact bool) {
	has := map[meta.ACL]bool{}
	for _, a := range theirs {
		has[a] = true
	}
	var revoked []meta.ACL
	s.im.ACLs().Each(func(r *meta.AccessControlEntryRecord) {
		if s.own[r.ACL] || !has[r.ACL] && (!exact || s.denies(r.ACL)) || !s.concernsOnlyMirror(r.ACL) {
			return
		}
		p.Changes.AdoptACLs = append(p.Changes.AdoptACLs, r.ACL)
		if !has[r.ACL] {
			revoked = append(revoked, r.ACL)
		}
	})
	if len(revoked) > 0 {
		p.warn("the ACLs that the other cluster no longer has are removed here: %s", describeSome(revoked))
	}
}

// denies reports whether a local ACL is a denial, or the membership of a role that has one.
func (s *selection) denies(a meta.ACL) bool {
	isDenial := func(r *meta.AccessControlEntryRecord) bool { return r.Permission == kmsg.ACLPermissionTypeDeny }
	return a.Permission == kmsg.ACLPermissionTypeDeny || a.IsMembership() && slices.ContainsFunc(s.im.ACLs().OfPrincipal(a.ResourceName), isDenial)
}

// concernsOnlyMirror reports whether an ACL would be copied unchanged, and no application that stays here can depend on it.
func (s *selection) concernsOnlyMirror(a meta.ACL) bool {
	unchanged := []meta.Pattern{a.Pattern}
	switch {
	case a.ResourceType == kmsg.ACLResourceTypeTopic:
		return slices.Equal(restrict(s.link.Settings.Topics, a.Pattern), unchanged) && s.isFree(a.Pattern) &&
			(!s.isShared() || len(covered(s.mirrored, a.Pattern)) > 0)
	case s.isShared():
		return false
	case a.ResourceType == kmsg.ACLResourceTypeGroup:
		return slices.Equal(restrict(s.link.Settings.Groups, a.Pattern), unchanged)
	case a.IsMembership():
		return !slices.ContainsFunc(s.im.ACLs().OfPrincipal(a.ResourceName), func(r *meta.AccessControlEntryRecord) bool {
			return r.IsMembership() || !s.concernsOnlyMirror(r.ACL)
		})
	}
	return a.ResourceType == kmsg.ACLResourceTypeTransactionalId
}
