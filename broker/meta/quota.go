package meta

import (
	"cmp"
	"fmt"
	"slices"
)

// QuotaEntity is the owner of client quotas: a user, a client ID, a pair of both, or an address.
type QuotaEntity struct {
	User     QuotaName `json:"user,omitzero"`
	ClientID QuotaName `json:"client_id,omitzero"`
	IP       QuotaName `json:"ip,omitzero"`
}

// QuotaName is one part of a QuotaEntity. The zero value means that the entity lacks this part.
type QuotaName struct {
	Kind QuotaNameKind `json:"kind"`
	Name string        `json:"name,omitempty"` // "" unless Kind is QuotaNamed
}

// QuotaNameKind says whether a part of an entity is absent, the default, or has a name.
type QuotaNameKind int8

// The kinds of QuotaName.
const (
	QuotaAbsent QuotaNameKind = iota
	QuotaDefault
	QuotaNamed
)

// QuotaEntityTypes are the protocol's names for the parts of an entity.
var QuotaEntityTypes = [...]string{"user", "client-id", "ip"}

// Part returns the part with one of QuotaEntityTypes, or nil for any other type.
func (e *QuotaEntity) Part(entityType string) *QuotaName {
	if i := slices.Index(QuotaEntityTypes[:], entityType); i >= 0 {
		return [...]*QuotaName{&e.User, &e.ClientID, &e.IP}[i]
	}
	return nil
}

// NewQuotaName converts the protocol's entity name, which is null for the default.
func NewQuotaName(name *string) QuotaName {
	if name == nil {
		return QuotaName{Kind: QuotaDefault}
	}
	return QuotaName{QuotaNamed, *name}
}

// Nullable returns the protocol's entity name.
func (n QuotaName) Nullable() *string {
	if n.Kind != QuotaNamed {
		return nil
	}
	return &n.Name
}

func (n QuotaName) compare(o QuotaName) int {
	return cmp.Or(cmp.Compare(n.Kind, o.Kind), cmp.Compare(n.Name, o.Name))
}

func (e QuotaEntity) hash() uint64 {
	return hashString(e.User.Name) + 31*hashString(e.ClientID.Name) + 37*hashString(e.IP.Name)
}

// ClientQuotaRecord sets or removes one quota of an entity.
type ClientQuotaRecord struct {
	Entity QuotaEntity
	Key    string
	Value  float64
	Remove bool
}

// QuotaSet holds all client quotas of an image, and is immutable. Successive images have the same *QuotaSet until a
// quota changes.
type QuotaSet struct {
	byEntity shards[QuotaEntity, map[string]float64]
}

var noQuotas QuotaSet

// Quotas returns the image's client quotas.
func (im *Image) Quotas() *QuotaSet { return cmp.Or(im.security.quotas, &noQuotas) }

// Len returns the number of entities that have a quota.
func (s *QuotaSet) Len() int { return s.byEntity.size }

// Of returns the quotas of exactly this entity by key, or nil. The caller must not modify the map.
func (s *QuotaSet) Of(e QuotaEntity) map[string]float64 { return s.byEntity.at(e.hash())[e] }

// Entities returns the entities that have a quota, in a fixed order.
func (s *QuotaSet) Entities() []QuotaEntity {
	var entities []QuotaEntity
	s.byEntity.each(func(e QuotaEntity, _ map[string]float64) { entities = append(entities, e) })
	slices.SortFunc(entities, func(a, b QuotaEntity) int {
		return cmp.Or(a.User.compare(b.User), a.ClientID.compare(b.ClientID), a.IP.compare(b.IP))
	})
	return entities
}

func (r *ClientQuotaRecord) apply(d *draft) error {
	if r.Entity == (QuotaEntity{}) {
		return fmt.Errorf("quota %q has an empty or unknown entity", r.Key)
	}
	edit, hash := editOnce(&d.security.quotas, &d.base.Quotas().byEntity), r.Entity.hash()
	values := writableCopy(edit.next.at(hash)[r.Entity])
	values[r.Key] = r.Value
	if r.Remove {
		delete(values, r.Key)
	}
	if len(values) == 0 {
		edit.remove(hash, r.Entity)
	} else {
		edit.put(hash, r.Entity, values)
	}
	return nil
}

func (r *ClientQuotaRecord) layout(c *codec) {
	c.frame(keyClientQuota, 0)
	types := slices.DeleteFunc(slices.Clone(QuotaEntityTypes[:]), func(t string) bool { return r.Entity.Part(t).Kind == QuotaAbsent })
	list(c, &types, func(entityType *string) {
		c.fields(entityType)
		switch part := r.Entity.Part(*entityType); {
		case part == nil:
			c.fail() // without this part the quota would apply to other clients
		case c.reading:
			*part = NewQuotaName(c.in.CompactNullableString())
		default:
			c.fields(new(part.Nullable()))
		}
		c.tags()
	})
	c.fields(&r.Key, &r.Value, &r.Remove)
	c.tags()
}
