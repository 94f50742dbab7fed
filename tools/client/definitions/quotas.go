package definitions

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"go.yaml.in/yaml/v3"

	"millrace/tools/client/admin"
	"millrace/tools/client/configtable"
)

type quota struct {
	admin.Quota
	line int
}

// entityKey tells entities apart, which Entity.String does not if a name has spaces.
func entityKey(e admin.Entity) (key string) {
	for _, kind := range admin.EntityTypes {
		key += strconv.Quote(e.Name(kind))
	}
	return key
}

func (r *reader) quotas(section *yaml.Node) map[string]quota {
	all, known := map[string]quota{}, slices.Clone(admin.EntityTypes)
	for _, kind := range admin.QuotaKinds {
		known = append(known, kind.Name)
	}
	for _, n := range r.items(section) {
		f, q := r.fields(n, known...), quota{admin.Quota{Entity: admin.Entity{}, Limits: map[string]float64{}}, n.Line}
		for _, kind := range admin.EntityTypes {
			if f[kind] != nil {
				q.Entity.Set(kind, r.text(f[kind]))
			}
		}
		for _, kind := range admin.QuotaKinds {
			if f[kind.Name] == nil {
				continue
			}
			value, ok := kind.Parse(r.text(f[kind.Name]))
			if !ok { // a rate of bytes may exceed the largest size
				value, _ = strconv.ParseFloat(f[kind.Name].Value, 64)
			}
			q.Limits[kind.Key] = value
			if !(value > 0) || math.IsInf(value, 0) {
				r.fail(f[kind.Name].Line, "%s must be %s", kind.Name, kind.Expected())
			}
		}
		other := all[entityKey(q.Entity)]
		if len(q.Entity) == 0 || len(q.Limits) == 0 {
			r.fail(n.Line, "a quota needs a user, a client-id or an ip, and a limit")
		} else if other.line != 0 {
			r.fail(n.Line, "the quota of %s is already in line %d", q.Entity, other.line)
		}
		all[entityKey(q.Entity)] = q
	}
	return all
}

// limitText is exact, which QuotaKind.Format is not.
func limitText(kind admin.QuotaKind, limits map[string]float64) string {
	value, ok := limits[kind.Key]
	if !ok {
		return "none"
	}
	text := strconv.FormatFloat(min(value, math.MaxFloat64), 'f', -1, 64) // brokers accept infinity
	if kind.Unit == "B/s" {
		return configtable.All().TopicOption("retention.bytes").WithUnit(text)
	}
	return text
}

func (s *state) exportQuotas() (*yaml.Node, error) {
	quotas, err := s.manage.Quotas(s.ctx)
	list := &yaml.Node{Kind: yaml.SequenceNode}
	for _, q := range quotas {
		m := newMapping()
		for _, kind := range admin.EntityTypes {
			m.addAny(kind, textNode(q.Entity.Name(kind)))
		}
		for _, kind := range admin.QuotaKinds {
			if _, ok := q.Limits[kind.Key]; ok {
				m.add(kind.Name, valueNode(limitText(kind, q.Limits)))
			}
		}
		list.Content = append(list.Content, m.Node)
	}
	return list, err
}

func (p *planner) planQuotas() error {
	line := p.file.sections["quotas"]
	if line == 0 {
		return nil
	}
	quotas, err := p.manage.Quotas(p.ctx)
	if !p.validate(line, func() error { return err }) {
		return nil
	}
	present := map[string]map[string]float64{}
	for _, q := range quotas {
		present[entityKey(q.Entity)] = q.Limits
		if p.file.quotas[entityKey(q.Entity)].line == 0 {
			p.planQuota(Delete, q, quota{line: line})
		}
	}
	for _, key := range sorted(p.file.quotas) {
		wanted := p.file.quotas[key]
		if present[key] == nil {
			p.planQuota(Create, admin.Quota{Entity: wanted.Entity, Limits: map[string]float64{}}, wanted)
		} else {
			p.planQuota(Alter, admin.Quota{Entity: wanted.Entity, Limits: present[key]}, wanted)
		}
	}
	return nil
}

func (p *planner) planQuota(action Action, present admin.Quota, wanted quota) {
	c := Change{Action: action, Kind: "quota", Name: present.Entity.String(), Line: wanted.line, phase: phaseQuotas}
	var changes []kadm.AlterClientQuotaOp
	for _, kind := range admin.QuotaKinds {
		if value, given := wanted.Limits[kind.Key]; value != present.Limits[kind.Key] && (given || p.Prune) {
			changes = append(changes, kadm.AlterClientQuotaOp{Key: kind.Key, Value: value, Remove: !given})
			c.Details = append(c.Details, fmt.Sprintf("%s: %s -> %s", kind.Name, limitText(kind, present.Limits), limitText(kind, wanted.Limits)))
		}
	}
	c.apply = func(ctx context.Context) error { return p.manage.AlterQuota(ctx, present, changes) }
	if len(changes) > 0 && p.validate(c.Line, func() error { return p.manage.ValidateQuota(p.ctx, present.Entity, changes) }) {
		p.add(c)
	}
}
