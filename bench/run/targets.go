package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
)

// table is a list of targets.
type table struct {
	// beside is the contender whose figures are printed beside Millrace's. Without one, each target applies to every case
	// of its phase, or to those with its setting, and gets a line of text for each.
	beside  string
	targets []target
}

// target is a figure of one case, and the goal for its median. A cell without a contender means Millrace.
type target struct {
	name string
	cell cell
	figure
	goal
}

// goal is a bound of factor times the median of the contender than, and plus more. The zero goal means that the figure is only shown.
type goal struct {
	atLeast bool
	factor  float64
	plus    float64
	than    string
	// against has the phase or setting of the case to compare with, if that is not the target's own.
	against cell
}

// fixedBound is the value of than in a goal whose factor is the bound itself.
const fixedBound = ""

var shown goal

func atLeast(factor float64, than string) goal {
	return goal{atLeast: true, factor: factor, than: than}
}
func atMost(factor float64, than string) goal { return goal{factor: factor, than: than} }

// with compares with the case that has the given setting.
func (g goal) with(setting string) goal { g.against.setting = setting; return g }

func (g goal) String() string {
	if g.atLeast {
		return fmt.Sprintf("at least %.2f", g.factor)
	}
	return fmt.Sprintf("at most %.2f", g.factor)
}

func (g goal) met(have, bound float64) bool {
	return g.atLeast && have >= bound || !g.atLeast && have <= bound
}

// verdict is the printed result of a target. Only tables with columns use name, own and other.
type verdict struct {
	name, own, other string
	target, have     string
	// judged is false if there is no goal, or if a figure is missing.
	judged, met bool
}

func (v verdict) word() string {
	switch {
	case !v.judged:
		return "-"
	case v.met:
		return "met"
	}
	return "MISSED"
}

// reference returns the cell that a target compares with.
func (t target) reference() cell {
	c := t.cell.with(t.than)
	c.phase, c.setting = cmp.Or(t.against.phase, c.phase), cmp.Or(t.against.setting, c.setting)
	return c
}

// judge returns the medians that a target compares, and a verdict whose target describes t.plus, if it is set.
func (t target) judge(r *rows) (v verdict, own, other spread) {
	own, haveOwn := r.spread(t.cell, t.of)
	if t.than == fixedBound {
		return verdict{judged: haveOwn && t.factor != 0, met: t.met(own.median, t.factor)}, own, other
	}
	other, haveOther := r.spread(t.reference(), t.of)
	v = verdict{judged: haveOwn && haveOther, met: t.met(own.median, t.factor*other.median+t.plus)}
	if t.plus != 0 {
		v.target = fmt.Sprintf(" plus %.2f", t.plus)
	}
	return v, own, other
}

// inColumns returns the verdict for a table with columns. Its field have is the ratio.
func (t target) inColumns(r *rows, beside string) verdict {
	text := func(peer string) string {
		if s, ok := r.spread(t.cell.with(peer), t.of); ok {
			return s.format(t.places)
		}
		return "-"
	}
	v, own, other := t.judge(r)
	plus := v.target
	v.name, v.own, v.other, v.have, v.target = t.name, text(ours), text(beside), "-", t.goal.String()
	switch {
	case t.factor == 0:
		v.target = "-"
		if v.own != "-" {
			v.have = r.share(t.cell, t.cell.with(beside), t.of)
		}
	case v.judged && t.than != fixedBound:
		if t.than != rival {
			v.target += fmt.Sprintf(" of %s (%s)", cmp.Or(t.against.setting, t.against.phase, t.than), other.format(t.places))
		}
		v.have, v.target = fmt.Sprintf("%.2f", own.median/max(other.median, 1e-9)), v.target+plus
	}
	return v
}

// inWords returns the verdict for a line of text.
func (t target) inWords(r *rows) verdict {
	v, own, other := t.judge(r)
	text := fmt.Sprintf("%s, %s: %s", t.name, caseText(t.cell.partitions, t.cell.setting), t.goal)
	v.have = fmt.Sprintf("%.2f", own.median)
	if t.than == fixedBound {
		v.target = text + " " + t.unit
		return v
	}
	than := t.than + "'s"
	if t.against != (cell{}) {
		c := t.reference()
		than += fmt.Sprintf(" of %s, %s", caseText(c.partitions, c.setting), c.phase)
	}
	v.target = fmt.Sprintf("%s x %s %s (%.2f)%s", text, than, t.unit, other.median, v.target)
	v.have += fmt.Sprintf(", %.2f x", own.median/max(other.median, 1e-9))
	return v
}

// verdicts judges all targets of a table.
func (tb table) verdicts(r *rows) (out []verdict) {
	if tb.beside != "" {
		r = r.withoutFailedCells()
	}
	for _, t := range tb.targets {
		t.cell.peer = cmp.Or(t.cell.peer, ours)
		if tb.beside != "" {
			out = append(out, t.inColumns(r, tb.beside))
			continue
		}
		want := t.cell
		for _, t.cell = range r.cells(func(x row) bool {
			return x.Scenario == want.scenario && x.Phase.Phase == want.phase && x.Peer == want.peer && x.Setting == cmp.Or(want.setting, x.Setting)
		}) {
			out = append(out, t.inWords(r))
		}
	}
	return out
}

// judge returns the verdicts on those targets of a suite that have figures.
func judge(s suite, r *rows) (out []verdict) {
	for _, tb := range s.tables(r) {
		out = append(out, tb.verdicts(r)...)
	}
	return slices.DeleteFunc(out, func(v verdict) bool { return !v.judged })
}

// print writes the suite's own text, and its tables with columns for the selected scenarios.
func (o *options) print(w io.Writer, r *rows) {
	o.suite.print(w, r)
	for _, tb := range o.suite.tables(r) {
		tb.targets = slices.DeleteFunc(tb.targets, func(t target) bool { return !o.has(t.cell.scenario) })
		if tb.beside == "" || len(tb.targets) == 0 {
			continue
		}
		t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
		fmt.Fprintf(t, "figure\tmillrace\t%s\tratio\ttarget\tverdict\n", tb.beside)
		for _, v := range tb.verdicts(r) {
			fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\n", v.name, v.own, v.other, v.have, v.target, v.word())
		}
		t.Flush()
		fmt.Fprintln(w)
	}
}

// printVerdicts writes a line for each verdict and returns how many are missed.
func printVerdicts(w io.Writer, verdicts []verdict) (missed int) {
	for _, v := range verdicts {
		if !v.met {
			missed++
		}
		fmt.Fprintf(w, "target %s: have %s: %s\n", v.target, v.have, v.word())
	}
	return missed
}
