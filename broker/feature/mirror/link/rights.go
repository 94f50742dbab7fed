package link

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/feature/mirror/mirrors"
	"millrace/broker/meta"
	"millrace/broker/security/quota"
)

// Rights adds and removes ACLs and quotas. It leaves alone those that the link has neither set nor adopted.
type Rights struct {
	// A failback adopts what the source had copied from here, so that the link follows its removal there.
	AdoptACLs   []meta.ACL `json:"adopt_acls,omitempty"`
	AdoptQuotas []Quota    `json:"adopt_quotas,omitempty"`

	AddACLs      []meta.ACL     `json:"add_acls,omitempty"`
	RemoveACLs   []meta.ACL     `json:"remove_acls,omitempty"`
	SetQuotas    []Quota        `json:"set_quotas,omitempty"`
	RemoveQuotas []Quota        `json:"remove_quotas,omitempty"`
	Exact        *mirrors.Exact `json:"exact,omitempty"` // replaces Link.Exact
}

// Quota is one limit of an entity.
type Quota struct {
	Entity meta.QuotaEntity `json:"entity"`
	Key    string           `json:"key"`
	Value  float64          `json:"value"`
}

// aclID derives an ACL's ID from the link, which therefore needs no list of its ACLs.
func (l Link) aclID(a meta.ACL) meta.ID {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %d %d %q %q %q %d %d",
		l.ID, a.ResourceType, a.PatternType, a.ResourceName, a.Principal, a.Host, a.Operation, a.Permission))
	return meta.ID(sum[:16])
}

// ACLs returns the ACLs that the link has created, without those of the cuts of earlier failbacks.
func (l Link) ACLs(im *meta.Image) map[meta.ACL]bool {
	own, cuts := map[meta.ACL]bool{}, l.CutTopics(im)
	im.ACLs().Each(func(r *meta.AccessControlEntryRecord) {
		if r.ID == l.aclID(r.ACL) || cuts[r.ResourceName] != "" && r.ID == cutACLID(r.ACL) {
			own[r.ACL] = true
		}
	})
	return own
}

func quotasOf(link string) meta.Resource { return meta.Resource{Name: "mirror-quotas/" + link} }

func (q Quota) storedKey() string {
	q.Value = 0
	text, _ := json.Marshal(q) // cannot fail for strings and finite numbers
	return string(text)
}

// Quotas returns the quotas that the link has set, with the values that it has given them.
func (l Link) Quotas(im *meta.Image) (own []Quota) {
	for key, value := range im.Overrides(quotasOf(l.Name)) {
		q := decode[Quota](key)
		q.Value = decode[float64](value)
		own = append(own, q)
	}
	return own
}

// MayChange reports whether a quota is unset, or still has the value that the link has given it.
func (l Link) MayChange(im *meta.Image, q Quota) bool {
	current, set := im.Quotas().Of(q.Entity)[q.Key]
	stored, own := im.Overrides(quotasOf(l.Name))[q.storedKey()]
	return !set || own && decode[float64](stored) == current
}

func (e *edit) setRights(r *Rights) {
	if e.link.Mode != Running {
		return
	}
	if r.Exact != nil && *r.Exact != e.link.Exact {
		e.link.Exact = *r.Exact
		e.putLink()
	}
	done, cuts := e.adopt(r), e.link.CutTopics(e.im)
	idOf := func(a meta.ACL) meta.ID {
		if a.ResourceType == kmsg.ACLResourceTypeTopic && cuts[a.ResourceName] != "" {
			return cutACLID(a)
		}
		return e.link.aclID(a)
	}
	for _, a := range r.AddACLs {
		if !done[a] && a.ReasonAgainst() == "" && !e.im.ACLs().Contains(a) {
			e.add(&meta.AccessControlEntryRecord{ID: idOf(a), ACL: a})
		}
		done[a] = true
	}
	for _, a := range r.RemoveACLs {
		for _, stored := range e.im.ACLs().Of(a.Pattern, a.Principal) {
			if !done[a] && stored.ID == idOf(a) {
				e.add(&meta.RemoveAccessControlEntryRecord{ID: stored.ID})
			}
		}
		done[a] = true
	}
	for _, q := range r.SetQuotas {
		if e.link.MayChange(e.im, q) && e.alterQuota(q, false) {
			e.add(put(quotasOf(e.link.Name), q.storedKey(), q.Value))
		}
	}
	for _, q := range r.RemoveQuotas {
		if e.link.MayChange(e.im, q) {
			e.alterQuota(q, true)
		}
		e.add(&meta.ConfigRecord{Resource: quotasOf(e.link.Name), Key: q.storedKey()})
	}
}

// adopt returns the ACLs that it has dealt with.
func (e *edit) adopt(r *Rights) (done map[meta.ACL]bool) {
	done = map[meta.ACL]bool{}
	for _, a := range r.AdoptACLs {
		for _, stored := range e.im.ACLs().Of(a.Pattern, a.Principal) {
			if id := e.link.aclID(a); !done[a] && stored.ACL == a && stored.ID != id {
				e.add(&meta.RemoveAccessControlEntryRecord{ID: stored.ID}, &meta.AccessControlEntryRecord{ID: id, ACL: a})
				done[a] = true
			}
		}
	}
	for _, q := range r.AdoptQuotas {
		e.add(put(quotasOf(e.link.Name), q.storedKey(), q.Value))
	}
	return done
}

// alterQuota applies the rules of AlterClientQuotas, and reports whether they allow the change.
func (e *edit) alterQuota(q Quota, remove bool) bool {
	entry := kmsg.AlterClientQuotasRequestEntry{Ops: []kmsg.AlterClientQuotasRequestEntryOp{{Key: q.Key, Value: q.Value, Remove: remove}}}
	for _, entityType := range meta.QuotaEntityTypes {
		if part := q.Entity.Part(entityType); part.Kind != meta.QuotaAbsent {
			entry.Entity = append(entry.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: entityType, Name: part.Nullable()})
		}
	}
	a := quota.Alter(e.im.Quotas(), []kmsg.AlterClientQuotasRequestEntry{entry})[0]
	if a.Err != nil {
		e.result.Refused = append(e.result.Refused, mirrors.Note{Message: fmt.Sprintf("a quota %.100s is not copied: %.200v", q.Key, a.Err)})
	}
	e.add(a.Changes...)
	return a.Err == nil
}
