package admin

import (
	"context"
	"encoding/json"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/extension/lagtime"
	"millrace/tools/client/display"
)

const (
	// timingTimeout bounds the wait for the coordinators. A description is useful without its timing.
	timingTimeout = 3 * time.Second
	// maxTimingQueryBytes keeps a query within the broker's limit on names.
	maxTimingQueryBytes = 30_000
)

// Timing says how far a group is behind in time, as its coordinator has measured a few seconds ago.
type Timing struct {
	LagSeconds        display.Optional `json:"lag_seconds"`
	LagAtLeast        bool             `json:"lag_at_least,omitzero"`
	LastCommitSeconds display.Optional `json:"last_commit_seconds"`
	ReadRate          float64          `json:"read_per_second"`
	CatchUpSeconds    int64            `json:"catch_up_seconds,omitzero"`
	NotCatchingUp     bool             `json:"not_catching_up,omitzero"`
	StuckPartitions   int              `json:"stuck_partitions"`
}

// newTiming returns measured as it applies to a lag in records that is newer.
func newTiming(measured lagtime.Timing, lag display.Optional) *Timing {
	t := &Timing{LastCommitSeconds: display.Optional(measured.LastCommitSeconds), ReadRate: measured.ReadRate}
	if lag == 0 {
		return t
	}
	t.LagSeconds, t.LagAtLeast = display.Optional(measured.LagSeconds), measured.LagAtLeast || lag == display.None
	t.StuckPartitions, t.NotCatchingUp = measured.StuckPartitions, measured.NotCatchingUp
	if t.LagAtLeast && t.LagSeconds == 0 { // a lower bound of 0 says nothing
		t.LagSeconds, t.LagAtLeast = display.None, false
	}
	if lag != display.None {
		t.CatchUpSeconds = measured.CatchUpSeconds
	}
	return t
}

// AddTiming sets the Timing of groups, and that of their partitions if they are listed. It ignores errors.
func AddTiming(ctx context.Context, client *kgo.Client, groups iter.Seq[*Group]) {
	ctx, cancel := context.WithTimeout(ctx, timingTimeout)
	defer cancel()
	byCoordinator := map[int32]map[string]*Group{}
	for g := range groups {
		if g.Err != nil || g.Coordinator < 0 {
			continue
		}
		if byCoordinator[g.Coordinator] == nil {
			byCoordinator[g.Coordinator] = map[string]*Group{}
		}
		byCoordinator[g.Coordinator][ShortID(g.Group)] = g
	}
	var asking sync.WaitGroup
	for id, named := range byCoordinator {
		asking.Go(func() {
			for _, q := range timingQueries(named) {
				answer, err := lagtime.Call.Ask(ctx, client.Broker(int(id)), "", q)
				if err != nil {
					return
				}
				for _, measured := range answer {
					if g := named[measured.Name]; g != nil {
						g.setTiming(measured)
					}
				}
			}
		})
	}
	asking.Wait()
}

func timingQueries(groups map[string]*Group) (queries []lagtime.Query) {
	room := 0
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		text, _ := json.Marshal(name) // cannot fail for a string
		if room <= len(text) {
			queries, room = append(queries, lagtime.Query{}), maxTimingQueryBytes
		}
		q := &queries[len(queries)-1]
		q.Groups, q.Partitions = append(q.Groups, name), q.Partitions || len(groups[name].Partitions) > 0
		room -= len(text) + len(",")
	}
	return queries
}

func (g *Group) setTiming(measured lagtime.Group) {
	type key struct {
		topic     string
		partition int32
	}
	byPartition := map[key]lagtime.Partition{}
	for _, m := range measured.Partitions {
		byPartition[key{m.Topic, m.Partition}] = m
	}
	for i := range g.Partitions {
		p := &g.Partitions[i]
		m, ok := byPartition[key{p.Topic, p.Partition}]
		if !ok {
			continue
		}
		if moved := p.Lag == 0 || g.Type != ShareGroup && int64(p.Committed) != m.Committed; moved && m.Stuck != nil {
			m.Stuck, m.Timing.StuckPartitions = nil, 0
			measured.Timing.StuckPartitions--
		}
		p.Timing, p.Stuck = newTiming(m.Timing, p.Lag), m.Stuck
	}
	g.Timing = newTiming(measured.Timing, g.Lag)
}
