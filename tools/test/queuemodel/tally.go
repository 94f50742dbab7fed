package queuemodel

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// tally counts what has occurred, by keys of the form "section: name".
type tally map[string]int

func (t tally) add(other tally) {
	for key, n := range other {
		t[key] += n
	}
}

func (t tally) String() string {
	var b strings.Builder
	last := ""
	for _, key := range slices.Sorted(maps.Keys(t)) {
		section, name, _ := strings.Cut(key, ": ")
		if section != last {
			fmt.Fprintf(&b, "%s\n", section)
		}
		fmt.Fprintf(&b, "%9d  %s\n", t[key], name)
		last = section
	}
	return b.String()
}

// tallyJobs counts the features of the history, and the ends of its jobs.
func (r *runner) tallyJobs() {
	features := map[string]bool{}
	use := func(name string, on bool) { features[name] = features[name] || on }
	for _, s := range append([]step{{settings: r.history.settings}}, r.history.steps...) {
		c := s.settings
		use("back-off", c.backoffMs > 0)
		use("dead letters of expired jobs", c.expiredLetters)
		use("filter", c.filter != "")
		use("order by key", c.ordered)
		use("priorities", c.priorities)
		use("size limit", c.maxBytes > 0)
		use("transactions", s.transactional)
		use("TTL", c.ttlMs > 0)
		use("two partitions", c.partitions > 1)
	}
	for _, j := range r.model.jobs {
		use("delay", j.delayMs > 0)
		use("cron", j.everyMs > 0)
		use("TTL", j.ttlMs > 0)
		if j.kind != occurrence || j.offset >= 0 {
			r.tally["ends of jobs: "+j.ending()]++
		}
	}
	for name, on := range features {
		if on {
			r.tally["histories with: "+name]++
		}
	}
}

func (j *job) ending() string {
	var ends []string
	for s := range j.states {
		switch {
		case s.phase == absent:
			ends = append(ends, "aborted or not stored")
		case s.phase != dead:
			ends = append(ends, s.phase.String())
		default:
			ends = append(ends, "dead-lettered, "+s.reason)
		}
	}
	slices.Sort(ends)
	if len(slices.Compact(ends)) > 1 {
		return "in one of several permitted ways"
	}
	return ends[0]
}
