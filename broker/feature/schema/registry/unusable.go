package registry

import (
	"context"
	"errors"
	"fmt"
	"time"

	"millrace/broker/base/metrics/condition"
	"millrace/broker/feature/schema"
	"millrace/broker/feature/schema/registry/catalog"
	"millrace/broker/meta"
	"millrace/net/wait"
)

// Watch parses the schemas that another registry has written whenever this broker leads the topic, until ctx ends. Otherwise only
// their first records would show that some cannot be used.
func (s *Service) Watch(ctx context.Context) {
	var results map[catalog.Digest]error
	var checked logPosition
	var ignored int
	for range wait.Ticks(ctx.Done(), time.Second) {
		at := s.leaderPosition()
		if at == checked {
			continue
		}
		checked = at
		var found condition.List
		if t, err := s.store.open(ctx); err == nil { // any other error is reported to each request
			found, results = (&request{Service: s, ctx: ctx, term: t}).findUnusable(results)
			ignored = s.logIgnoredSettings(t, ignored)
		} else if errors.Is(err, errNotLeader) {
			checked = logPosition{}
		}
		s.unusable.Store(&found)
	}
}

// logIgnoredSettings counts the stored settings that have no effect, and names some if there are more than before.
func (s *Service) logIgnoredSettings(t *term, before int) (count int) {
	const maxNamed = 20
	named, _ := read(t, func(c *catalog.Catalog) (named []string, _ error) {
		for subject := range c.Subjects() {
			for name, value := range c.Settings(catalog.Config, subject) {
				if hasNoEffect(name, value) {
					count, named = count+1, append(named[:min(count, maxNamed-1)], fmt.Sprintf("%.50s in /config/%.250s", name, subject))
				}
			}
		}
		return named, nil
	})
	if count > before {
		s.opts.Logger.Warn("ignoring unsupported settings of the schema registry", "count", count, "examples", named)
	}
	return count
}

type logPosition struct {
	topic meta.ID
	epoch int32
	end   int64
}

// leaderPosition returns the end of the topic, or zero unless this broker leads it.
func (s *Service) leaderPosition() logPosition {
	if r := s.opts.Replica(meta.Schemas, 0); r != nil {
		epoch := r.LeaderEpoch()
		if end, err := r.LatestOffset(epoch); err == nil {
			return logPosition{r.TopicID, epoch, end}
		}
	}
	return logPosition{}
}

// findUnusable parses the foreign schemas for which known has no result. It needs no slot, because only Watch calls it.
func (r *request) findUnusable(known map[catalog.Digest]error) (found condition.List, results map[catalog.Digest]error) {
	foreign, _ := read(r.term, func(c *catalog.Catalog) (foreign []*catalog.Version, _ error) {
		for subject := range c.Subjects() {
			foreign = append(foreign, filter(c.Versions(subject), func(v *catalog.Version) bool { return !v.IsCanonical() })...)
		}
		return foreign, nil
	})
	results = map[catalog.Digest]error{}
	for _, v := range foreign {
		digest := v.Digest()
		err, wasKnown := known[digest]
		if !wasKnown || err != nil { // a missing reference may have arrived
			v.Forms.Store(nil)
			_, err = r.parseStored(v.Definition)
		}
		results[digest] = err
		if _, invalid := err.(*schema.SyntaxError); !invalid {
			continue
		}
		if !wasKnown {
			r.opts.Logger.Warn("failed to parse a stored schema", "subject", v.Subject, "version", v.Number, "id", v.ID, "err", err)
		}
		if !v.Deleted {
			c := condition.New(condition.Warning, condition.SchemaUnusable,
				"version %d of subject %.250q (ID %d) cannot be parsed: %.300v; filters and full validation cannot read its records, "+
					"so move its producers to a corrected version, and delete this one", v.Number, v.Subject, v.ID, err)
			c.Topic, c.Subject = topicOf(v.Subject), schema.ID{Number: v.ID}.String()
			found.Add(c)
		}
	}
	return found, results
}

// Check finds the stored schemas that cannot be parsed.
func (s *Service) Check(l *condition.List) {
	if found := s.unusable.Load(); found != nil {
		*l = append(*l, *found...)
	}
}
