package backlog

import (
	"cmp"
	"slices"

	"millrace/broker/feature/queue/header"
)

const levelCount = header.MaxPriority + 1

// Levels has one bit for each priority level.
type Levels uint16

// AllLevels selects every record.
const AllLevels Levels = 1<<levelCount - 1

func (l Levels) has(level int8) bool { return l&(1<<level) != 0 }

// Span is the records of some priority levels at the offsets in [From, To).
type Span struct {
	From, To int64
	Levels   Levels
}

// normalize returns the parts of spans within [start, end) as sorted, disjoint spans.
func normalize(spans []Span, start, end int64) (disjoint []Span) {
	type edge struct {
		offset int64
		levels Levels
		step   int32
	}
	var edges []edge
	for _, s := range spans {
		if from, to := max(s.From, start), min(s.To, end); from < to {
			edges = append(edges, edge{from, s.Levels, 1}, edge{to, s.Levels, -1})
		}
	}
	slices.SortFunc(edges, func(a, b edge) int { return cmp.Compare(a.offset, b.offset) })
	var open [levelCount]int32 // the number of spans that have each level
	for i, e := range edges {
		var levels Levels
		for level := range int8(levelCount) {
			if e.levels.has(level) {
				open[level] += e.step
			}
			if open[level] > 0 {
				levels |= 1 << level
			}
		}
		switch n := len(disjoint); {
		case levels == 0 || edges[i+1].offset == e.offset: // no span is open after the last edge
		case n > 0 && disjoint[n-1].To == e.offset && disjoint[n-1].Levels == levels:
			disjoint[n-1].To = edges[i+1].offset
		default:
			disjoint = append(disjoint, Span{e.offset, edges[i+1].offset, levels})
		}
	}
	return disjoint
}
