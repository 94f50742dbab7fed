package queuemodel

import (
	"slices"
)

const (
	// copies is how often a candidate runs. The copies have different leaders and coordinators, and different timing.
	copies = 3
	// maxCandidates bounds one run, and maxRuns the search.
	maxCandidates, maxRuns = 40, 30
)

// shrink returns a short history that still fails, with its outcome. run runs many histories at once.
func shrink(h history, failed outcome, run func([]history) []outcome) (history, outcome) {
	h.steps, h.stopsEarly = h.steps[:failed.steps], !failed.finishing
	// Histories without faults take far less time, so they are tried first.
	candidates, parts := partsWithoutFaults(h), 2
	for range maxRuns {
		var all, failing []history
		for _, c := range candidates[:min(len(candidates), maxCandidates)] {
			all = append(all, slices.Repeat([]history{c}, copies)...)
		}
		if len(all) == 0 {
			break
		}
		before := h.weight()
		for i, o := range run(all) {
			if o.failure == nil {
				continue
			}
			c := all[i].with(all[i].steps[:o.steps])
			failing = append(failing, c)
			if c.weight() < h.weight() {
				h, failed = c, o
			}
		}
		if h.weight() == before && parts >= len(h.steps) && parts > 2 {
			break
		}
		parts *= 3
		candidates = append(combinations(h, failing), reductions(h, parts)...)
	}
	return h, failed
}

// combinations returns histories that lack more and more of what any of the failing ones lacks.
func combinations(h history, failing []history) (all []history) {
	for _, other := range failing {
		var steps []step
		for _, s := range h.steps {
			i := slices.IndexFunc(other.steps, func(o step) bool { return o.index == s.index })
			if i < 0 {
				continue
			}
			s.batch = slices.DeleteFunc(slices.Clone(s.batch), func(p payload) bool { return !slices.Contains(other.steps[i].batch, p) })
			if s.action != doSend || len(s.batch) > 0 {
				steps = append(steps, s)
			}
		}
		if next := h.with(steps); next.weight() < h.weight() {
			h, all = next, append(all, next)
		}
	}
	return all[:min(len(all), maxCandidates/4)]
}

// weight is lower for a history that is easier to read.
func (h history) weight() (n int) {
	for _, s := range h.steps {
		n += 4 + len(s.batch)
		if s.action == doFault {
			n += 1000
		}
	}
	return n
}

func (h history) with(steps ...[]step) history {
	h.steps = slices.Concat(steps...)
	return h
}

// partsWithoutFaults returns the history without its faults, and each part between them.
func partsWithoutFaults(h history) []history {
	isFault := func(s step) bool { return s.action == doFault }
	all := []history{h.with(slices.DeleteFunc(slices.Clone(h.steps), isFault))}
	for rest := h.steps; len(rest) > 0; {
		end := slices.IndexFunc(rest, isFault)
		if end < 0 {
			return append(all, h.with(rest))
		}
		all, rest = append(all, h.with(rest[:end])), rest[end+1:]
	}
	return all
}

// reductions returns histories that lack all steps of one action, or one of some parts, or one job of a batch.
func reductions(h history, parts int) (all []history) {
	var actions []action
	for _, s := range h.steps {
		if !slices.Contains(actions, s.action) && parts < len(h.steps) {
			actions = append(actions, s.action)
			all = append(all, h.with(slices.DeleteFunc(slices.Clone(h.steps), func(other step) bool { return other.action == s.action })))
		}
	}
	width := max(len(h.steps)/min(parts, maxCandidates/2), 1)
	for i := 0; i < len(h.steps); i += width {
		all = append(all, h.with(h.steps[:i], h.steps[min(i+width, len(h.steps)):]))
	}
	for i, s := range h.steps {
		for k := 0; k < len(s.batch) && len(s.batch) > 1; k++ {
			fewer := s
			fewer.batch = slices.Delete(slices.Clone(s.batch), k, k+1)
			all = append(all, h.with(h.steps[:i], []step{fewer}, h.steps[i+1:]))
		}
	}
	return all
}
