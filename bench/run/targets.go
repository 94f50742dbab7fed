package main

import (
	"fmt"
	"io"
)

// verdict is a target and the figure measured for it.
type verdict struct {
	target string
	have   string
	met    bool
}

func (v verdict) word() string {
	if v.met {
		return "met"
	}
	return "MISSED"
}

// target compares a contender's median with a multiple of another median, or with a fixed bound. It applies to every
// case of one phase of a scenario.
type target struct {
	scenario, phase string
	figure          func(row) float64
	name, unit      string
	atLeast         bool
	factor          float64
	// than is the contender to compare with. If it is empty, factor is an absolute bound.
	than string
	// who is the contender that the target applies to. Empty means Millrace with its defaults.
	who string
	// only selects cases. Nil selects all.
	only func(cell) bool
	// against maps a case to the case to compare with, such as the one with a single topic. It may be nil.
	against func(cell) cell
	// limitOf optionally names a contender that shows the load client's limit. Reaching clientShare of its figure also
	// meets the target.
	limitOf string
}

// clientShare is the fraction of the load client's limit that counts as reaching it.
const clientShare = 0.97

// judge evaluates every target in every case that this run has figures for.
func (r *rows) judge(targets []target) []verdict {
	var out []verdict
	for _, t := range targets {
		if t.who == "" {
			t.who = ours
		}
		cells := r.cells(func(x row) bool { return x.Scenario == t.scenario && x.Phase.Phase == t.phase && x.Peer == t.who })
		for _, c := range cells {
			if t.only != nil && !t.only(c) {
				continue
			}
			if v, ok := r.compare(t, c); ok {
				out = append(out, v)
			}
		}
	}
	return out
}

// compare evaluates one target in one case; ok is false if either side was not measured.
func (r *rows) compare(t target, c cell) (v verdict, ok bool) {
	have, ok := r.spread(c, t.figure)
	if !ok {
		return verdict{}, false
	}
	word := "at most"
	if t.atLeast {
		word = "at least"
	}
	name := fmt.Sprintf("%s, %s", t.name, caseText(c.partitions, c.setting))
	if t.than == "" {
		return verdict{
			target: fmt.Sprintf("%s: %s %.2f %s", name, word, t.factor, t.unit),
			have:   fmt.Sprintf("%.2f", have.median), met: t.met(have.median, t.factor),
		}, true
	}
	reference := c.with(t.than)
	if t.against != nil {
		reference = t.against(reference)
	}
	other, ok := r.spread(reference, t.figure)
	if !ok || reference == c {
		return verdict{}, false
	}
	than := t.than + "'s"
	if t.against != nil {
		than = fmt.Sprintf("%s's of %s, %s", t.than, caseText(reference.partitions, reference.setting), reference.phase)
	}
	v = verdict{
		target: fmt.Sprintf("%s: %s %.2f x %s %s (%.2f)", name, word, t.factor, than, t.unit, other.median),
		have:   fmt.Sprintf("%.2f, %.2f x", have.median, have.median/max(other.median, 1e-9)),
		met:    t.met(have.median, t.factor*other.median),
	}
	// The figure is not the client's limit if another broker exceeded it.
	if limit, ok := r.spread(c.with(t.limitOf), t.figure); ok && t.limitOf != "" && limit.median >= other.median {
		v.target += fmt.Sprintf(" or the client's limit (%s: %.2f)", t.limitOf, limit.median)
		v.met = v.met || t.met(have.median, clientShare*limit.median)
	}
	return v, true
}

func (t target) met(have, bound float64) bool {
	if t.atLeast {
		return have >= bound
	}
	return have <= bound
}

// printVerdicts writes a line for each target and returns how many are missed.
func printVerdicts(w io.Writer, verdicts []verdict) (missed int) {
	for _, v := range verdicts {
		if !v.met {
			missed++
		}
		fmt.Fprintf(w, "target %s: have %s: %s\n", v.target, v.have, v.word())
	}
	return missed
}
