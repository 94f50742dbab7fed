package definitions

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"millrace/tools/client/admin"
	"millrace/tools/client/records"
)

// obstacles returns the texts of the losses that keep a change from being made without a confirmation. An unattended plan sets up a
// cluster without records as the file says.
func (p *planner) obstacles(losses []Loss) []string {
	if p.Unattended && len(losses) > 0 && !AtRisk(losses) && p.isEmpty() {
		return nil
	}
	return Texts(losses)
}

// hasNoRecords reports whether every topic is known to be empty.
func (s *state) hasNoRecords() bool {
	ctx, cancel := context.WithTimeout(s.ctx, surveyTimeout)
	defer cancel()
	all := newState(ctx, s.client, s.manage)
	if cmp.Or(all.readAll(), all.denial()) != nil {
		return false
	}
	return !slices.ContainsFunc(sorted(all.topics), func(name string) bool { return all.count(name, records.Latest) != 0 })
}

// safePart returns the changes of a valid alteration that an unattended plan makes, and makes a note of each other one. Configs depend on
// each other, so a change is checked together with those that are kept, and again when more are kept.
func (p *planner) safePart(a admin.Alteration, line int, losses func([]admin.ConfigChange) []Loss) (kept []admin.ConfigChange) {
	if !p.Unattended || len(p.obstacles(losses(a.Changes))) == 0 {
		return a.Changes
	}
	left, reasons := slices.Clone(a.Changes), map[string][]string{}
	for before := -1; len(kept) > before; {
		before = len(kept)
		left = slices.DeleteFunc(left, func(c admin.ConfigChange) bool {
			tried := append(slices.Clone(kept), c)
			if reasons[c.Name] = p.obstacles(losses(tried)); len(reasons[c.Name]) > 0 {
				return false
			}
			if err := p.manage.Retry(p.ctx, func() error { return p.manage.AlterConfigs(p.ctx, a.Scope, tried, true) }); err != nil {
				reasons[c.Name] = []string{"it failed without the others that were left out: " + admin.Concise(err).Error()}
				return false
			}
			kept = tried
			return true
		})
	}
	owner := "the cluster"
	if a.Scope.Topic != "" {
		owner = a.Scope.String()
	}
	for _, c := range left {
		p.noteLeftOut(line, "change "+c.Name+" of "+owner, reasons[c.Name])
	}
	return kept
}

func (p *planner) noteLeftOut(line int, change string, reasons []string) {
	p.note("%s:%d: did not %s, because %s; to do it anyway, run `millrace apply %[1]s` and confirm", p.name, line, change, strings.Join(reasons, ", and "))
}
