package sharestate

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/api/coordinator"
	"millrace/replication/isr"
)

// Replica is the leader of one partition of StateTopic.
type Replica interface {
	HighWatermark() int64
	// Sync blocks until every acknowledged batch is on disk, whatever the topic's durability.
	Sync() error
	// DeleteRecords advances the log start offset. It blocks.
	DeleteRecords(offset int64) (int64, error)
}

// pruneAfterBytes starts a pruning before its interval has passed. It bounds what a new coordinator has to read, however
// fast the consumers are.
const pruneAfterBytes = 8 << 20

// pruner decides when a shard's partition is pruned.
type pruner struct {
	timer         coordinator.Timer
	writtenBytes  int64 // of the records that were loaded or written since the last pruning
	snapshotBytes int64 // of the snapshots that the last pruning wrote
}

// countWritten brings the pruning forward once the log has grown by much more than a pruning writes.
func (sh *shard) countWritten(n int64) {
	p := &sh.pruner
	if p.writtenBytes += n; p.writtenBytes > pruneAfterBytes+2*p.snapshotBytes {
		sh.Arm(&p.timer, 0)
	}
}

// prune writes a snapshot of every share partition, and then deletes all records that precede the snapshots. It leaves
// an idle partition alone.
func (sh *shard) prune() {
	sh.removeDeletedTopics()
	sh.Arm(&sh.pruner.timer, sh.svc.opts.Config.PruneInterval)
	replica := sh.svc.opts.Replica(sh.Index)
	if sh.pruner.writtenBytes == 0 || replica == nil {
		return
	}
	below := replica.HighWatermark()
	records := make([]coordinator.Record, 0, len(sh.partitions))
	for k, p := range sh.partitions {
		records = append(records, sh.snapshot(k, p))
	}
	sh.pruner.writtenBytes, sh.pruner.snapshotBytes = 0, recordBytes(records)
	sh.Append(records, func(err *kerr.Error) {
		if err != nil {
			sh.pruner.writtenBytes++ // so that the next interval tries again
			return
		}
		sh.svc.pruning.Go(func() { sh.svc.deleteRecords(replica, sh.Index, below) })
	})
}

func (s *Service) deleteRecords(replica Replica, partition int32, below int64) {
	err := replica.Sync() // a power loss must not keep the new log start offset and lose the snapshots
	if err == nil {
		_, err = replica.DeleteRecords(below)
	}
	if err == nil {
		s.prunings.Add(1)
	} else if !errors.Is(err, isr.ErrNotLeader) {
		s.opts.Logger.Warn("failed to prune "+StateTopic, "partition", partition, "err", err)
	}
}
