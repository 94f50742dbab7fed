package admin

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/client/display"
	"millrace/tools/client/records"
)

// OffsetMove is the change of a group's offset in one partition.
type OffsetMove struct {
	Topic     string           `json:"topic"`
	Partition int32            `json:"partition"`
	Old       display.Optional `json:"old_offset"`
	New       int64            `json:"new_offset"`
	Lag       display.Optional `json:"lag"` // after the move
	// Skipped is the most records that the group passes without reading them. Without an old offset in the log, it counts from the log start.
	Skipped int64 `json:"skipped"`
}

// Plan returns the moves to the target offsets in one topic. The lag is unknown in a partition that logs lacks.
func (g *Group) Plan(topic string, targets map[int32]int64, logs records.Range) (moves []OffsetMove) {
	for _, p := range slices.Sorted(maps.Keys(targets)) {
		m := OffsetMove{topic, p, g.Lookup(topic, p).Committed, targets[p], display.None, 0}
		from := max(int64(m.Old), logs.Starts[p])
		if end, known := logs.Ends[p]; known {
			m.Lag = display.Optional(max(end-m.New, 0))
			if from > end { // the offset belongs to an earlier log
				from = logs.Starts[p]
			}
		}
		m.Skipped = max(m.New-from, 0)
		moves = append(moves, m)
	}
	return moves
}

// Seek applies moves to a group without members, and creates the group with its Type if it does not exist. A share group
// forgets its acknowledgements and delivery counts.
func (g *Group) Seek(ctx context.Context, client *kgo.Client, moves []OffsetMove) error {
	var offsets kadm.Offsets
	for _, m := range moves {
		offsets.AddOffset(m.Topic, m.Partition, m.New, -1)
	}
	if g.Type == ShareGroup {
		return SetStartOffsets(ctx, client, g.Group, offsets)
	}
	addLeaderEpochs(ctx, client, offsets)
	return records.CommitChecked(ctx, client, g.Group, offsets)
}

// addLeaderEpochs binds offsets to the present logs (KIP-320), which confirms a group's position after an unclean election. It leaves out
// offsets beyond the log end, and partitions whose leader does not answer in time.
func addLeaderEpochs(ctx context.Context, client *kgo.Client, offsets kadm.Offsets) {
	if len(offsets) == 0 {
		return // no topics would mean all
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	ends, _ := kadm.NewClient(client).ListEndOffsets(ctx, offsets.TopicsSet().Topics()...)
	for _, o := range offsets.Sorted() {
		if end, ok := ends.Lookup(o.Topic, o.Partition); ok && end.Err == nil && o.At <= end.Offset {
			o.LeaderEpoch = end.LeaderEpoch
			offsets[o.Topic][o.Partition] = o
		}
	}
}

// SetOffsets is like Seek, for offsets with their metadata. It confirms no position after an unclean election.
func (g *Group) SetOffsets(ctx context.Context, client *kgo.Client, offsets kadm.Offsets) error {
	if g.Type == ShareGroup {
		return SetStartOffsets(ctx, client, g.Group, offsets)
	}
	err := kadm.NewClient(client).CommitAllOffsets(ctx, g.Group, offsets)
	if errors.Is(err, kerr.PolicyViolation) {
		return WithMessage(err, "a topic would delete records that the group has not read; if you want that, use `millrace group seek`")
	}
	return err
}

// SetStartOffsets moves a share group, and creates it if it does not exist.
func SetStartOffsets(ctx context.Context, client *kgo.Client, group string, starts kadm.Offsets) error {
	responses, err := kadm.NewClient(client).AlterShareGroupOffsets(ctx, group, starts)
	if errors.Is(err, kerr.UnsupportedVersion) || errors.Is(responses.Error(), kerr.UnsupportedVersion) {
		return errors.New("the cluster has share groups turned off")
	}
	return cmp.Or(err, responses.Error())
}
