package backlog

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"millrace/broker/api/share"
	"millrace/broker/api/share/window"
	"millrace/broker/feature/queue/selector"
	"millrace/broker/feature/queue/visible"
	"millrace/broker/meta"
	"millrace/replication"
)

// The values of Source.MaxPlainOffsets for lag: in a topic that deletes what was consumed, and in any other.
const maxQueueOffsets, maxOrdinaryOffsets = 100_000, 1000

func sourceOf(p *replication.Partition, t *meta.Topic) Source {
	src := Source{Partition: p, Rules: visible.Of(t.Config), MaxPlainOffsets: maxOrdinaryOffsets}
	if len(t.Config.ConsumedGroups) > 0 {
		src.MaxPlainOffsets = maxQueueOffsets
	}
	return src
}

// Lag counts what a consumer group can get from an offset on. t stores the records, and filter is that of a view, or nil.
// The broker does not know the isolation level of such a group. So aborted records do not count, and those from the first
// open transaction on do.
func (s *Session) Lag(p *replication.Partition, t *meta.Topic, filter *selector.Selector, offset int64) Result {
	src, stable := sourceOf(p, t), p.LastStableOffset()
	src.Filter, src.Isolation = filter, replication.ReadCommitted
	r := s.Count(src, Span{offset, stable, AllLevels})
	src.Isolation = replication.ReadUncommitted
	r.Add(s.Count(src, Span{max(offset, stable), math.MaxInt64, AllLevels}))
	return r
}

// Jobs are the records of one partition that a share group has not finished, by state.
type Jobs struct {
	Ready   Result // can be delivered now, or as soon as their key is free
	Blocked int64  // the records of Ready that are known to wait for their key
	// Locked and Archiving include expired records, because a member may still accept them, or they get a dead letter.
	Locked, Archiving Result
	Retrying          Result // wait for the end of a back-off
}

// Total returns the sum over all states.
func (j Jobs) Total() Result {
	sum := j.Ready
	sum.Add(j.Locked)
	sum.Add(j.Retrying)
	sum.Add(j.Archiving)
	return sum
}

// ShareSource returns a partition of t as a share group sees it.
func ShareSource(im *meta.Image, t *meta.Topic, p *replication.Partition, group string) Source {
	src, cfg := sourceOf(p, t), &im.GroupConfig(group).Share
	src.Undecided = true
	if cfg.ReadCommitted {
		src.Isolation = replication.ReadCommitted
	}
	if cfg.Filter != "" {
		src.Filter, _ = selector.Parse(cfg.Filter) // nil after an error, so that all records count
	}
	return src
}

// Jobs counts the unfinished records of a share group. src is from ShareSource, and progress from share.Service.Progress.
func (s *Session) Jobs(src Source, progress share.Progress) Jobs {
	unfiltered := src // a record that was delivered under an earlier filter is still retried
	unfiltered.Filter = nil
	held := unfiltered
	held.Rules = held.Rules.WithoutExpiry()
	type class struct {
		state     window.State
		delivered bool
	}
	spans := map[class][]Span{}
	for _, u := range progress.Unfinished {
		c := class{u.State, u.Delivered}
		spans[c] = append(spans[c], Span{u.From, u.To, Levels(u.Levels)})
	}
	var j Jobs
	for _, c := range slices.SortedFunc(maps.Keys(spans), func(a, b class) int { return cmp.Compare(spans[a][0].From, spans[b][0].From) }) {
		switch c.state {
		case window.Acquired:
			j.Locked.Add(s.Count(held, spans[c]...))
		case window.Archiving:
			j.Archiving.Add(s.Count(held, spans[c]...))
		case window.BackingOff:
			j.Retrying.Add(s.Count(unfiltered, spans[c]...))
		default:
			rules := src
			if c.delivered {
				rules = unfiltered
			}
			r := s.Count(rules, spans[c]...)
			j.Ready.Add(r)
			if c.state != window.Available {
				j.Blocked += r.Records
			}
		}
	}
	j.Ready.Estimated = j.Ready.Estimated || progress.Incomplete
	return j
}
