package sharestate

import (
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/coordinator"
	"millrace/net/wire"
)

// Truncation says that state from before an unclean election is void from an offset on. The zero value voids nothing.
type Truncation struct {
	UncleanEpoch int32 // the leader epoch that began with the election
	Offset       int64
}

// truncationTag holds a Truncation in a request that reads.
const truncationTag = 10003

// ReadTruncated is Read, but first applies t to the stored state. The same record stores the leader epoch, so that no failure can
// leave state that has the new epoch and describes the old records.
func (c *Client) ReadTruncated(k Key, leaderEpoch int32, t Truncation, done func(State, *kerr.Error)) {
	c.start(operation{api: &readAPI, key: k, state: State{LeaderEpoch: leaderEpoch}, truncation: t, done: done})
}

func setTruncation(tags *kmsg.Tags, t Truncation) {
	if t != (Truncation{}) {
		tags.Set(truncationTag, kbin.AppendInt64(kbin.AppendInt32(nil, t.UncleanEpoch), t.Offset))
	}
}

func truncationOf(tags *kmsg.Tags) Truncation {
	r := kbin.Reader{Src: wire.TaggedField(tags, truncationTag)}
	if t := (Truncation{r.Int32(), r.Int64()}); r.Ok() && t.Offset >= 0 {
		return t
	}
	return Truncation{}
}

// Truncated returns s without what it says about the offsets from the given one on. Their records are then available.
func (s State) Truncated(offset int64) State {
	cut := s
	cut.StartOffset, cut.Batches, cut.Outcomes = min(s.StartOffset, offset), batchesBelow(s.Batches, 0, offset), s.Outcomes.Below(offset)
	cut.Levels = nil
	for _, level := range s.Levels {
		cut.Levels = append(cut.Levels, level.Truncated(offset))
	}
	cut.applyLevels(nil) // drops them if they no longer differ
	return cut
}

// truncate applies t to p, unless a leader has read p since the election. The caller must store a snapshot.
func (sh *shard) truncate(k Key, p *sharePartition, t Truncation) {
	if p.LeaderEpoch >= t.UncleanEpoch {
		return
	}
	cut := p.Truncated(t.Offset)
	if !cut.equal(p.State) {
		topic, _ := sh.svc.opts.Topics.TopicName(k.TopicID)
		sh.svc.opts.Logger.Warn("moved a share group back, because its state describes records that the log lacks, as after an unclean election",
			"group", coordinator.TruncateForLog(k.Group), "topic", topic, "partition", k.Partition, "offset", t.Offset, "old_start_offset", p.StartOffset)
	}
	p.State = cut
	sh.changed(k, p)
}
