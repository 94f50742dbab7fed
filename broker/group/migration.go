package group

// This file moves groups whose records are in the wrong partition of __consumer_offsets.
//
// Early versions of Millrace cleared the sign bit of a group's hash where Kafka takes the absolute value, and so stored
// about half of all groups in another partition than Kafka does. A log dir that both have run on can hold records of
// one group in both partitions.
//
// Loading sets misplaced records aside. A migration then suspends the two shards and
//
//  1. merges the group's records from both partitions (see merge),
//  2. appends the result to the right partition and waits until it is on disk,
//  3. appends tombstones to the wrong partition, and
//  4. loads both shards again.
//
// After a crash at any point the next load finds what is left, and merging it again gives the same result.
//
// Only offsets that are in effect are moved. Those of a transaction that is open meanwhile may be lost, which the load
// logs. This happens only if partitions are added to __consumer_offsets, whereupon Kafka loses all moved groups.
//
// A migration needs one broker to lead both partitions. Those early versions ran on one node only, so that node has the
// only replica of both. A broker therefore never waits for a partition that has replicas elsewhere.

import (
	"bytes"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"slices"

	"millrace/broker/coordinator"
)

// legacyPartitionFor returns the partition in which early versions of Millrace stored a group.
func legacyPartitionFor(group string, n int32) int32 {
	return (coordinator.HashCode(group) & math.MaxInt32) % n
}

// legacyPartner returns the only other partition in which early versions of Millrace stored groups of partition p.
// For a negative hash h they used 2^31 - |h| instead of |h|. The relation is symmetric, and p can be its own partner.
func legacyPartner(p, n int32) int32 { return int32((1<<31 - int64(p)) % int64(n)) }

// mayBeMisplaced reports whether the group may have records in a partition that has not been read and migrated yet.
// Such a group must not be treated as new, because its consumers would reset their positions.
func mayBeMisplaced(all []*shard, group string) bool {
	n := int32(len(all))
	legacy := legacyPartitionFor(group, n)
	return legacy != coordinator.PartitionFor(group, n) && !all[legacy].legacyChecked.Load() && all[legacy].isOnlyReplica()
}

func (sh *shard) isOnlyReplica() bool {
	return sh.svc.opts.Topics.IsOnlyReplica(OffsetsTopic, sh.Index)
}

// history is what the records of one partition say about one group. Unlike a loaded group, it remembers deletions.
type history struct {
	offsets    map[topicPartition]lastCommit
	metadata   []byte // the group metadata record's value; nil if there is none
	metadataMs int64  // timestamp of the last state change in any group metadata record
	// deletedUpToMs is the time of the newest commit that a deletion of the whole group removed.
	deletedUpToMs int64
	// deleted reports whether the last record deleted the whole group.
	deleted bool
}

// lastCommit is the last commit of one partition by one group.
type lastCommit struct {
	value    []byte // the record's value; nil if the commit was deleted afterwards
	commitMs int64
}

func newHistory() *history {
	return &history{offsets: map[topicPartition]lastCommit{}, metadataMs: math.MinInt64, deletedUpToMs: math.MinInt64}
}

func (h *history) newestCommitMs() int64 {
	newest := int64(math.MinInt64)
	for _, c := range h.offsets {
		newest = max(newest, c.commitMs)
	}
	return newest
}

func (h *history) lastActiveMs() int64 { return max(h.metadataMs, h.newestCommitMs()) }

// liveOffsets returns the partitions whose last commit has not been deleted.
func (h *history) liveOffsets() (live []topicPartition) {
	for tp, c := range h.offsets {
		if c.value != nil {
			live = append(live, tp)
		}
	}
	return live
}

// histories maps a group ID to its history in one partition.
type histories map[string]*history

// add applies one record. It copies value.
func (hs histories) add(k recordKey, value []byte) error {
	h := hs[k.group]
	if value == nil {
		if h != nil {
			hs.addTombstone(k, h)
		}
		return nil
	}
	if h == nil {
		h = newHistory()
	}
	if k.kind == offsetKind {
		o, err := decodeOffset(value)
		if err != nil {
			return err
		}
		h.offsets[k.topicPartition] = lastCommit{bytes.Clone(value), o.commitMs}
	} else {
		v, err := decodeGroup(value)
		if err != nil {
			return err
		}
		h.metadata, h.metadataMs = bytes.Clone(value), v.CurrentStateTimestamp
	}
	h.deleted = false
	hs[k.group] = h
	return nil
}

// addTombstone applies a tombstone. Two group tombstones in a row erase the history. A migration ends with such a
// pair, so that its tombstones are not mistaken for a deletion by a user.
func (hs histories) addTombstone(k recordKey, h *history) {
	switch {
	case k.kind == offsetKind:
		if c, ok := h.offsets[k.topicPartition]; ok {
			h.offsets[k.topicPartition] = lastCommit{commitMs: c.commitMs}
		}
	case h.deleted:
		delete(hs, k.group)
	default:
		h.metadata = nil
		if len(h.liveOffsets()) == 0 { // Kafka keeps the offsets when it converts a group to another protocol
			h.deleted, h.deletedUpToMs = true, h.newestCommitMs()
		}
	}
}

// merge returns the records that bring a group up to date in its right partition, given its history in the wrong and
// in the right partition.
//
// For each consumed partition the newest commit wins, and if that commit was deleted, the offset stays deleted. The
// time of a deletion does not count: a broker that ignored a copy of the group has still expired that copy. The group
// metadata comes from the side on which the group was active last. The right partition wins a tie.
func merge(group string, wrong, right *history) (records []coordinator.Record) {
	// The metadata goes first. Once the offsets are copied, the two sides tie.
	wrongIsNewer := wrong.lastActiveMs() > right.lastActiveMs()
	if wrong.metadata != nil && (wrongIsNewer || right.lastActiveMs() == math.MinInt64) {
		records = append(records, coordinator.Record{Key: groupKey(group), Value: wrong.metadata})
	}
	for tp, c := range wrong.offsets {
		other, known := right.offsets[tp]
		if c.value != nil && (!known || c.commitMs > other.commitMs) && c.commitMs > right.deletedUpToMs {
			records = append(records, coordinator.Record{Key: offsetKey(group, tp.topic, tp.partition), Value: c.value})
		}
	}
	survivors := 0
	for _, tp := range right.liveOffsets() {
		commitMs := right.offsets[tp].commitMs
		other, known := wrong.offsets[tp]
		switch {
		case known && other.commitMs > commitMs && other.value != nil: // overwritten above
		case known && other.commitMs > commitMs, commitMs < wrong.deletedUpToMs:
			records = append(records, offsetTombstone(group, tp.topic, tp.partition))
		default:
			survivors++
		}
	}
	if wrong.deleted && wrongIsNewer && survivors == 0 {
		records = append(records, groupTombstone(group))
	}
	return records
}

// misplacedGroups holds the groups that a partition has records of but does not own, by the partition that owns them.
type misplacedGroups map[int32]histories

// add applies a record whose group belongs in the partition owner.
func (m misplacedGroups) add(owner int32, k recordKey, value []byte) error {
	hs := m[owner]
	if hs == nil {
		hs = histories{}
	}
	err := hs.add(k, value)
	m[owner] = hs
	if len(hs) == 0 {
		delete(m, owner)
	}
	return err
}

// maxLoggedGroups bounds the number of group IDs in one log message.
const maxLoggedGroups = 20

// Loaded logs the misplaced groups that the load has found.
func (sh *shard) Loaded() {
	m := sh.misplaced
	sh.legacyChecked.Store(m[legacyPartner(sh.Index, sh.Partitions)] == nil)
	for owner, hs := range m {
		names := slices.Sorted(maps.Keys(hs))[:min(len(hs), maxLoggedGroups)]
		for i := range names {
			names[i] = coordinator.TruncateForLog(names[i])
		}
		sh.svc.log.Warn("found groups in the wrong partition of "+OffsetsTopic+"; they will be moved when this broker leads both partitions",
			"partition", sh.Index, "right_partition", owner, "count", len(hs), "groups", names)
	}
}

// loadStatus returns the shard's state and, if it has been read, its misplaced groups, which the caller must not modify.
func (sh *shard) loadStatus() (coordinator.State, misplacedGroups) {
	sh.Lock()
	defer sh.Unlock()
	sh.Refresh() // a partition that this broker has just begun to lead counts as loading
	if state := sh.State(); !isRead(state) {
		return state, nil
	}
	return sh.State(), sh.misplaced
}

func isRead(s coordinator.State) bool { return s == coordinator.Loaded || s == coordinator.Active }

// LoadEnded starts the migrations that have become possible and activates the shards that no longer have to wait.
func (sh *shard) LoadEnded() {
	sh.svc.migrationMu.Lock()
	defer sh.svc.migrationMu.Unlock()
	all := sh.svc.runtime.Machines()
	if int(sh.Index) >= len(all) || all[sh.Index] != sh {
		return // the offsets topic was deleted
	}
	for _, from := range all {
		_, misplaced := from.loadStatus()
		for owner, groups := range misplaced {
			if state, _ := all[owner].loadStatus(); isRead(state) {
				m := &migration{from: from.suspend(), to: all[owner].suspend(), groups: groups}
				m.log = sh.svc.log.With("from", from.Index, "to", owner)
				m.start()
				break
			}
		}
	}
	partner := all[legacyPartner(sh.Index, sh.Partitions)]
	activateUnlessWaiting(sh, partner)
	activateUnlessWaiting(partner, sh)
}

// activateUnlessWaiting activates a loaded shard unless its partner may still have records for it. It does not wait
// for a partner that is offline; mayBeMisplaced protects the groups that could be affected.
func activateUnlessWaiting(sh, partner *shard) {
	state, misplaced := partner.loadStatus()
	unread := state.InProgress() && !isRead(state) && partner.isOnlyReplica()
	if !unread && misplaced[sh.Index] == nil {
		sh.Activate()
	}
}

func (sh *shard) suspend() coordinator.Suspension {
	sh.Lock()
	defer sh.Unlock()
	return sh.Suspend()
}

// migration moves the misplaced groups of one partition to another. Its steps run on the loader goroutines.
type migration struct {
	from, to coordinator.Suspension
	groups   histories // as recorded in the partition from
	log      *slog.Logger
}

// start reads the histories that the moving groups already have in the right partition, and then copies the groups.
func (m *migration) start() {
	existing := histories{}
	m.to.Read(func(key, value []byte) error {
		if k, err := decodeKey(key); err == nil && (k.kind == offsetKind || k.kind == groupKind) && m.groups[k.group] != nil {
			_ = existing.add(k, value) // loading the shard has already logged any unreadable record
		}
		return nil
	}, func(err error) {
		if err != nil {
			m.finish(nil, err)
			return
		}
		m.copyGroups(existing)
	})
}

// copyGroups writes the merged groups to the right partition, and then removes them from the wrong one.
func (m *migration) copyGroups(existing histories) {
	var records []coordinator.Record
	for group, wrong := range m.groups {
		right := existing[group]
		if right == nil {
			right = newHistory()
		}
		records = append(records, merge(group, wrong, right)...)
	}
	m.to.WriteDurably([][]coordinator.Record{records}, func(err error) {
		if err != nil {
			m.finish(nil, err)
			return
		}
		m.from.WriteDurably(m.tombstones(), func(err error) {
			if err == nil {
				m.log.Info("moved groups to the right partition of "+OffsetsTopic,
					"count", len(m.groups), "found_in_both", len(existing), "records", len(records))
			}
			m.finish(err, nil)
		})
	})
}

// tombstones returns the appends that remove the groups from the wrong partition. Each pair of group tombstones is a
// separate append, which keeps the pair in one batch. Kafka needs a group tombstone even for a group without metadata,
// or it lists the group twice.
func (m *migration) tombstones() (appends [][]coordinator.Record) {
	for group, h := range m.groups {
		var offsets []coordinator.Record
		for _, tp := range h.liveOffsets() {
			offsets = append(offsets, offsetTombstone(group, tp.topic, tp.partition))
		}
		appends = append(appends, offsets, []coordinator.Record{groupTombstone(group), groupTombstone(group)})
	}
	return appends
}

// finish returns both shards to service. A shard whose partition has failed does not hold up the other.
func (m *migration) finish(fromErr, toErr error) {
	resume := func(s coordinator.Suspension, err error) {
		if err != nil {
			err = fmt.Errorf("move misplaced groups: %w", err)
		}
		s.Resume(err)
	}
	resume(m.to, toErr)
	resume(m.from, fromErr)
}
