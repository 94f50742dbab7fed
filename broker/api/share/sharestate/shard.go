package sharestate

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/api/coordinator"
	"millrace/net/fair"
)

// shard holds the share partitions of one partition of __share_group_state. It is the coordinator.StateMachine of that
// partition, and the embedded Shard's lock guards it.
type shard struct {
	*coordinator.Shard
	svc *Service

	partitions map[Key]*sharePartition
	pruner     pruner
	reminders  reminders

	unreadable    int   // number of records that the load could not decode
	unreadableErr error // why it could not decode the last of them
}

// sharePartition is the state of one Key, including the records that are still in flight.
type sharePartition struct {
	value
	held          fair.Holding // of Service.bytes
	excess        int          // the batches that were stored although the owner's share was used up
	initialOffset int64        // of the latest Initialize since the load, or NoOffset
	updates       int32        // since the last snapshot
	// ahead is set from the failure of a record until the commit of a snapshot. The log then lacks part of this state.
	ahead bool
}

func (s *Service) newShard(base *coordinator.Shard) *shard {
	sh := &shard{Shard: base, svc: s, partitions: map[Key]*sharePartition{}}
	sh.pruner.timer.Fire = sh.prune
	sh.reminders.keys, sh.reminders.timer.Fire = map[Key]struct{}{}, sh.remind
	return sh
}

// reset replaces the state of k with v, and returns it.
func (sh *shard) reset(k Key, v value) *sharePartition {
	sh.remove(k)
	p := &sharePartition{value: v, held: fair.Holding{User: cmp.Or(v.owner, unknownOwner)}, initialOffset: NoOffset}
	p.Batches, p.Levels, p.Outcomes = nil, nil, nil
	sh.partitions[k] = p
	p.apply(v.State)
	sh.changed(k, p)
	return p
}

func (sh *shard) remove(k Key) {
	if p := sh.partitions[k]; p != nil {
		delete(sh.partitions, k)
		delete(sh.reminders.keys, k)
		sh.svc.bytes.Release(&p.held)
	}
}

// Replay applies one record. As in Kafka, it skips a record that it cannot decode, which a newer release may have written.
func (sh *shard) Replay(key, data []byte) error {
	sh.pruner.writtenBytes += int64(len(key) + len(data))
	recordType, k, err := decodeKey(key)
	var v value
	if err == nil && data != nil {
		v, err = decodeValue(recordType, data)
	}
	switch p := sh.partitions[k]; {
	case err != nil:
		sh.unreadable, sh.unreadableErr = sh.unreadable+1, err
	case data == nil:
		sh.remove(k)
	case recordType == snapshotType || p == nil: // the snapshot before an update is pruned only if a later one follows
		sh.reset(k, v)
	default:
		p.apply(v.State)
		sh.changed(k, p)
		p.updates++
	}
	return nil
}

// Activated reports the records that were skipped, and schedules the pruning and the reminders.
func (sh *shard) Activated() {
	if sh.unreadable > 0 {
		sh.svc.opts.Logger.Warn("skipped unreadable records of "+StateTopic, "partition", sh.Index, "records", sh.unreadable, "err", sh.unreadableErr)
	}
	sh.Arm(&sh.pruner.timer, sh.svc.opts.Config.PruneInterval)
	sh.armReminders()
}

// Unload discards the shard's share partitions. Requests wait only for writes, which the Shard fails.
func (sh *shard) Unload(*kerr.Error) {
	sh.Disarm(&sh.pruner.timer)
	sh.Disarm(&sh.reminders.timer)
	sh.reminders.keys = map[Key]struct{}{}
	for _, p := range sh.partitions {
		sh.svc.bytes.Release(&p.held)
	}
	sh.partitions, sh.unreadable = map[Key]*sharePartition{}, 0
	sh.pruner.writtenBytes, sh.pruner.snapshotBytes = 0, 0
}

// snapshot returns the record that stores all of p. The caller must append it.
func (sh *shard) snapshot(k Key, p *sharePartition) coordinator.Record {
	p.snapshotEpoch++
	p.updates, p.wroteMs = 0, sh.svc.opts.ClusterTime().UnixMilli()
	return encodeRecord(snapshotType, k, &p.value)
}

func (sh *shard) storeSnapshot(k Key, p *sharePartition, done func(*kerr.Error)) {
	sh.append([]coordinator.Record{sh.snapshot(k, p)}, func(err *kerr.Error) {
		p.ahead = err != nil
		done(err)
	})
}

// storeUpdate appends a change that has been applied to p.
func (sh *shard) storeUpdate(k Key, p *sharePartition, change State, done func(*kerr.Error)) {
	p.updates++
	change.StartOffset, change.DeliveryCompleteCount = p.StartOffset, p.DeliveryCompleteCount // Kafka's replay takes both as they are
	r := encodeRecord(updateType, k, &value{State: change, snapshotEpoch: p.snapshotEpoch})
	sh.append([]coordinator.Record{r}, func(err *kerr.Error) {
		p.ahead = p.ahead || err != nil
		done(err)
	})
}

func (sh *shard) append(records []coordinator.Record, done func(*kerr.Error)) {
	sh.Append(records, done)
	sh.countWritten(recordBytes(records))
}

func recordBytes(records []coordinator.Record) (n int64) {
	for _, r := range records {
		n += int64(len(r.Key) + len(r.Value))
	}
	return n
}

// removeDeletedTopics deletes the state of the partitions that no longer exist. If a tombstone is lost, the next pruning
// removes the key's records.
func (sh *shard) removeDeletedTopics() {
	var tombstones []coordinator.Record
	for k := range sh.partitions {
		if !sh.exists(k) {
			sh.remove(k)
			tombstones = append(tombstones, tombstone(k))
		}
	}
	if len(tombstones) > 0 {
		sh.svc.opts.Logger.Info("deleting the share state of deleted topics", "partition", sh.Index, "share_partitions", len(tombstones))
		sh.append(tombstones, func(*kerr.Error) {})
	}
}

func (sh *shard) exists(k Key) bool { return partitionExists(sh.svc.opts.Topics, k) }
