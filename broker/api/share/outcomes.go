package share

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"millrace/broker/api/coordinator"
	"millrace/broker/api/share/outcome"
	"millrace/broker/base/metrics/condition"
	"millrace/net/fair"
)

// outcomeState holds the outcomes of the records that a share partition has finished without accepting them.
type outcomeState struct {
	all      *outcome.History
	unstored *outcome.History // the part of all that the coordinator lacks
}

// newOutcomeState returns the state after a load. Without stored outcomes, nothing is known about the offsets below end.
func newOutcomeState(stored *outcome.History, end int64) outcomeState {
	if stored != nil {
		return outcomeState{all: stored}
	}
	return outcomeState{outcome.Since(end), outcome.Since(end)}
}

// collectOutcomes takes the new outcomes from the windows, and reports the losses among them. It does so before they are
// stored, because a write that seems to fail may take effect. partition.mu must be held.
func (p *partition) collectOutcomes() {
	j := p.windows.TakeOutcomes()
	if j == nil {
		return
	}
	p.outcomes = outcomeState{p.outcomes.all.Merge(&j.History), p.outcomes.unstored.Merge(&j.History)}
	for o := range outcome.Count {
		if n := j.Dropped[o]; n > 0 {
			p.s.counters.dropped[o].Add(n)
			if o.Lost() {
				p.reportLoss(o, n, j.Lost())
			}
		}
	}
}

// takeOutcomes returns the outcomes for the next write. partition.mu must be held.
func (p *partition) takeOutcomes() (h *outcome.History) {
	p.collectOutcomes()
	h, p.outcomes.unstored = p.outcomes.unstored, nil
	return h
}

// lossLogRate limits the lines about lost records, by group.
var lossLogRate = fair.LogRate{Interval: 10 * time.Second, Keys: 50, LinesPerKey: 10}

// maxLoggedRanges bounds the ranges of offsets in one line about lost records.
const maxLoggedRanges = 20

// reportLoss reports n records with the outcome o, which are among lost.
func (p *partition) reportLoss(o outcome.Outcome, n int64, lost []outcome.Range) {
	p.s.losses.add(lossKey{coordinator.TruncateForLog(p.key.Group), p.replica.Topic}, o, n)
	suppressed, ok := p.s.losses.logged.Admit(lossLogRate, p.key.Group)
	if !ok {
		return
	}
	var offsets []string
	for _, r := range lost {
		switch {
		case r.Outcome != o || len(offsets) > maxLoggedRanges:
		case len(offsets) == maxLoggedRanges:
			offsets = append(offsets, "...")
		case r.First == r.Last:
			offsets = append(offsets, fmt.Sprint(r.First))
		default:
			offsets = append(offsets, fmt.Sprintf("%d-%d", r.First, r.Last))
		}
	}
	p.s.opts.Logger.Warn("share group gave up records, and no dead letter has their content", "group", coordinator.TruncateForLog(p.key.Group),
		"partition", p.replica, "offsets", strings.Join(offsets, ","), "records", n, "reason", o.String(), "suppressed_lines", suppressed)
}

const (
	// lossWarningTime is how long a loss remains a condition.
	lossWarningTime = 15 * time.Minute
	maxRecentLosses = 100
)

// recentLosses holds the groups and topics that have most recently lost records. Any goroutine may use it.
type recentLosses struct {
	logged fair.LogLimit[string]

	mu     sync.Mutex
	latest map[lossKey]loss
}

type lossKey struct{ group, topic string }

// loss sums up losses that were less than lossWarningTime apart.
type loss struct {
	records int64
	reason  outcome.Outcome // of the last one
	at      time.Time
}

func (r *recentLosses) add(k lossKey, reason outcome.Outcome, records int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.latest == nil {
		r.latest = map[lossKey]loss{}
	}
	if earlier := r.latest[k]; time.Since(earlier.at) < lossWarningTime {
		records += earlier.records
	}
	r.latest[k] = loss{records, reason, time.Now()}
	if len(r.latest) > maxRecentLosses {
		delete(r.latest, slices.MinFunc(slices.Collect(maps.Keys(r.latest)), func(a, b lossKey) int { return r.latest[a].at.Compare(r.latest[b].at) }))
	}
}

var lossRemedies = map[outcome.Outcome]string{
	outcome.Rejected:          "give the group a dead-letter topic to keep such records",
	outcome.LimitReached:      "give the group a dead-letter topic to keep such records",
	outcome.Loop:              "give the group a dead-letter topic that its records do not come from",
	outcome.Unreadable:        "check the topic with `millrace verify`",
	outcome.Deleted:           "keep the topic's records longer, or add workers",
	outcome.DeletedOrAccepted: "keep the topic's records longer, or add workers",
}

func (r *recentLosses) check(l *condition.List) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for k, last := range r.latest {
		if time.Since(last.at) < lossWarningTime {
			found := condition.New(condition.Warning, condition.RecordsGivenUp,
				"group %q has given up %s of topic %s without a dead letter (last reason: %s); the broker's log has the offsets; %s",
				k.group, condition.Plural(last.records, "record"), k.topic, last.reason, lossRemedies[last.reason]).About(k.topic + " " + k.group)
			found.Topic = k.topic
			l.Add(found)
		}
	}
}

// Check finds the groups that have recently lost records, and those whose dead letters cannot be written.
func (s *Service) Check(l *condition.List) {
	s.losses.check(l)
	s.checkWaitingLetters(l)
}
