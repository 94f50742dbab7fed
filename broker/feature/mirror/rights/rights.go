package rights

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/feature/mirror/link"
	"millrace/broker/feature/mirror/mirrors"
	"millrace/broker/feature/mirror/source"
	"millrace/broker/meta"
)

// Plan is what a mirror has to change.
type Plan struct {
	Changes            link.Rights
	ACLs, Quotas       int      // that are copied, or will be
	Users              []string // see mirrors.Others
	Problems, Warnings []mirrors.Note
	// ReachesLocalGroups is set if the source's ACLs may apply to the groups of this cluster's own topics.
	// Withheld counts the ACLs on groups and transactional IDs that are then not added.
	ReachesLocalGroups bool
	Withheld           int
	// MayBeRevoked is empty, or a note about the rights that a failback has kept although the source lacks them.
	MayBeRevoked string

	exact mirrors.Exact
}

// The most that a mirror takes from its source. Each ACL and quota stays in the memory of every node.
const (
	maxACLs      = 100_000
	maxQuotas    = 40_000
	maxUsers     = 1000
	maxNameBytes = 1024
)

// Compare asks the source, and changes nothing. topics are the sorted names of those that the mirror has or is about to create.
func Compare(ctx context.Context, src *source.Cluster, l link.Link, im *meta.Image, topics []string) (p Plan) {
	s := newSelection(l, im, topics)
	if !l.Settings.NoACLs {
		acls, err := describeACLs(ctx, src)
		if err == nil {
			err = p.compareACLs(s, acls)
		}
		p.note(err, "ACLs", "Describe", "--no-acls")
	}
	if !l.Settings.NoQuotas {
		quotas, err := describeQuotas(ctx, src)
		if err == nil {
			p.compareQuotas(s, quotas)
		}
		p.note(err, "quotas", "DescribeConfigs", "--no-quotas")
	}
	if p.exact != l.Exact && len(p.Problems) == 0 {
		p.Changes.Exact = new(p.exact)
	}
	if err := p.compareUsers(ctx, src, im); err != nil && !errors.Is(err, source.ErrUnsupported) {
		p.warn("the source's SCRAM users could not be listed: %v", err)
	}
	return p
}

func (p *Plan) warn(format string, args ...any) {
	p.Warnings = append(p.Warnings, mirrors.Note{Message: fmt.Sprintf(format, args...)})
}

func (p *Plan) note(err error, what, operation, flag string) {
	var message string
	switch {
	case err == nil || errors.Is(err, kerr.SecurityDisabled):
		return
	case errors.Is(err, source.ErrUnsupported):
		p.warn("the source cannot describe its %s, so none are copied", what)
		return
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		message = fmt.Sprintf("the source denies access to its %s; allow the mirror's user %s on the cluster, or use %s", what, operation, flag)
	default:
		message = fmt.Sprintf("failed to copy the source's %s: %v; use %s to do without", what, err, flag)
	}
	p.Problems = append(p.Problems, mirrors.Note{Message: message})
}

func describeQuotas(ctx context.Context, src *source.Cluster) (quotas []link.Quota, err error) {
	resp, err := source.Do[*kmsg.DescribeClientQuotasResponse](ctx, src, source.AnyBroker, &kmsg.DescribeClientQuotasRequest{})
	if err != nil {
		return nil, err
	}
	for _, entry := range resp.Entries {
		var entity meta.QuotaEntity
		for _, e := range entry.Entity {
			part := entity.Part(e.Type)
			if part == nil || e.Name != nil && len(*e.Name) > maxNameBytes {
				return nil, fmt.Errorf("a quota has an entity of type %s that is not supported", source.Quote(e.Type))
			}
			*part = meta.NewQuotaName(e.Name)
		}
		for _, v := range entry.Values {
			if math.IsNaN(v.Value) || math.IsInf(v.Value, 0) || len(quotas) == maxQuotas {
				return nil, fmt.Errorf("a quota is not a number, or there are more than %d", maxQuotas)
			}
			quotas = append(quotas, link.Quota{Entity: entity, Key: source.Quote(v.Key), Value: v.Value})
		}
	}
	return quotas, source.CodeError(resp.ErrorCode)
}

// leastQuotas are the values below which a client could not even connect and remove the quota.
var leastQuotas = map[string]float64{"request_percentage": 1, "connection_creation_rate": 10}

// limitsOthers reports whether a quota could hold back this cluster's administrators, or the users of its own topics.
func (s *selection) limitsOthers(q link.Quota) bool {
	user := "User:" + q.Entity.User.Name
	switch named := q.Entity.User.Kind == meta.QuotaNamed; {
	case q.Value < leastQuotas[q.Key], named && slices.Contains(s.im.Config.Authorization.SuperUsers, user):
		return true
	case !s.isShared():
		return false
	default:
		return !named || s.hasOtherRights(user)
	}
}

func (p *Plan) compareQuotas(s *selection, quotas []link.Quota) {
	l, im := s.link, s.im
	wanted, kept, refused := map[link.Quota]bool{}, 0, 0
	for _, q := range quotas {
		key := link.Quota{Entity: q.Entity, Key: q.Key}
		if wanted[key] {
			continue
		}
		wanted[key] = true
		switch current, set := im.Quotas().Of(q.Entity)[q.Key]; {
		case set && current == q.Value:
		case !l.MayChange(im, q):
			kept++
		case s.limitsOthers(q):
			refused++
		default:
			p.Changes.SetQuotas = append(p.Changes.SetQuotas, q)
		}
	}
	for _, q := range l.Quotas(im) {
		if !wanted[link.Quota{Entity: q.Entity, Key: q.Key}] {
			p.Changes.RemoveQuotas = append(p.Changes.RemoveQuotas, q)
		}
	}
	p.Quotas, p.exact.Quotas = len(wanted)-kept-refused, kept+refused == 0
	if refused > 0 {
		p.warn("%d quotas are not copied, because they could hold back this cluster's administrators or own users; set them with `millrace quota`", refused)
	}
	if kept > 0 {
		p.warn("%d quotas were set to other values here, and keep them", kept)
	}
}

func (p *Plan) compareUsers(ctx context.Context, src *source.Cluster, im *meta.Image) error {
	req := &kmsg.DescribeUserSCRAMCredentialsRequest{}
	resp, err := source.Do[*kmsg.DescribeUserSCRAMCredentialsResponse](ctx, src, source.AnyBroker, req)
	if err != nil {
		return err
	}
	for _, r := range resp.Results {
		missing := slices.ContainsFunc(r.CredentialInfos, func(c kmsg.DescribeUserSCRAMCredentialsResponseResultCredentialInfo) bool {
			return im.ScramCredential(r.User, c.Mechanism) == nil
		})
		if missing && len(p.Users) < maxUsers {
			p.Users = append(p.Users, source.Quote(r.User))
		}
	}
	slices.Sort(p.Users)
	return source.CodeError(resp.ErrorCode)
}

// maxPerChange keeps a commit short.
const maxPerChange = 1000

// Steps divides the changes among commits. New denials come first and their removal last, so that no step allows more than the
// state before or after.
func (p *Plan) Steps() (steps []link.Rights) {
	byPermission := func(a, b meta.ACL) int { return int(a.Permission) - int(b.Permission) } // DENY is below ALLOW
	added, removed := slices.SortedFunc(slices.Values(p.Changes.AddACLs), byPermission), slices.SortedFunc(slices.Values(p.Changes.RemoveACLs), byPermission)
	slices.Reverse(removed)
	for chunk := range slices.Chunk(p.Changes.AdoptACLs, maxPerChange) {
		steps = append(steps, link.Rights{AdoptACLs: chunk})
	}
	for chunk := range slices.Chunk(p.Changes.AdoptQuotas, maxPerChange) {
		steps = append(steps, link.Rights{AdoptQuotas: chunk})
	}
	for chunk := range slices.Chunk(added, maxPerChange) {
		steps = append(steps, link.Rights{AddACLs: chunk})
	}
	for chunk := range slices.Chunk(removed, maxPerChange) {
		steps = append(steps, link.Rights{RemoveACLs: chunk})
	}
	for chunk := range slices.Chunk(p.Changes.SetQuotas, maxPerChange) {
		steps = append(steps, link.Rights{SetQuotas: chunk})
	}
	for chunk := range slices.Chunk(p.Changes.RemoveQuotas, maxPerChange) {
		steps = append(steps, link.Rights{RemoveQuotas: chunk})
	}
	if p.Changes.Exact != nil {
		steps = append(steps, link.Rights{Exact: p.Changes.Exact})
	}
	return steps
}
