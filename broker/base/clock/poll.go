package clock

import (
	"maps"
	"slices"
	"time"
)

// Report is what a broker tells the active controller about its clock.
type Report struct {
	WallMs int64 `json:"wall_ms"`
	KeptMs int64 `json:"kept_ms,omitempty"` // the cluster's time according to the broker; 0 before its first verdict
}

// Verdict is the active controller's answer to a Report. It is zero while the controller waits for more reports.
type Verdict struct {
	Basis  basis `json:"basis,omitempty"`
	TimeMs int64 `json:"time_ms,omitempty"`
	// EarliestMs and LatestMs are the most extreme clocks in a dispute.
	EarliestMs int64 `json:"earliest_ms,omitempty"`
	LatestMs   int64 `json:"latest_ms,omitempty"`
}

// Electorate describes the nodes whose clocks the active controller compares.
type Electorate struct {
	Self   int32
	Size   int  // the registered brokers, and the active controller if it is not one of them
	Single bool // the cluster has no other node
	// Session is the time within which every running broker sends a report.
	Session time.Duration
}

// poll is the active controller's state machine. It holds the latest report of each node.
type poll struct {
	votes   map[int32]vote
	sinceMs int64 // the time since boot at which the reports began to arrive
}

// vote is a Report with its times converted to bases on this machine.
type vote struct {
	wall, kept int64
	hasKept    bool
	atMs       int64
}

// add records a report that has arrived at upMs, and forgets the reports of nodes that have stopped sending.
func (p *poll) add(node int32, r Report, upMs int64, e Electorate) {
	maps.DeleteFunc(p.votes, func(_ int32, v vote) bool { return upMs-v.atMs > 2*e.Session.Milliseconds() })
	if len(p.votes) == 0 {
		*p = poll{votes: map[int32]vote{}, sinceMs: upMs}
	}
	p.votes[node] = vote{wall: r.WallMs - upMs, kept: r.KeptMs - upMs, hasKept: r.KeptMs != 0, atMs: upMs}
}

// verdict compares the reports, of which there must be at least one.
func (p *poll) verdict(upMs int64, e Electorate) Verdict {
	var walls, kept []int64
	for _, v := range p.votes {
		walls = append(walls, v.wall)
		if v.hasKept {
			kept = append(kept, v.kept)
		}
	}
	middle, agreeing := lowerMedian(walls), 0
	for _, wall := range walls {
		if distance(wall, middle) <= toleranceMs {
			agreeing++
		}
	}
	switch {
	case agreeing >= 2 && 2*agreeing > max(e.Size, len(walls)):
		return Verdict{Basis: majority, TimeMs: middle + upMs}
	case !e.Single && upMs-p.sinceMs < e.Session.Milliseconds():
		return Verdict{}
	case agreeing == len(walls):
		return Verdict{Basis: unopposed}
	case len(kept) > 0:
		middle = lowerMedian(kept)
	}
	// A wall clock replaces a kept time that it agrees with, or the delays of the reports would add up.
	if i := slices.IndexFunc(walls, func(wall int64) bool { return distance(wall, middle) <= toleranceMs }); i >= 0 {
		middle = walls[i]
	}
	return Verdict{Basis: disputed, TimeMs: middle + upMs, EarliestMs: slices.Min(walls) + upMs, LatestMs: slices.Max(walls) + upMs}
}

// lowerMedian sorts values.
func lowerMedian(values []int64) int64 {
	slices.Sort(values)
	return values[(len(values)-1)/2]
}
