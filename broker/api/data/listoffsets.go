package data

import (
	"context"
	"errors"
	"slices"
	"time"

	"millrace/broker/meta"
	"millrace/net/server"
	"millrace/net/wait"
	"millrace/net/wire"
	"millrace/replication"
	"millrace/replication/election"
	"millrace/replication/isr"
	"millrace/segment"
	"millrace/segment/batch"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Special timestamps of ListOffsets.
const (
	latestTimestamp        = -1
	earliestTimestamp      = -2
	maxTimestamp           = -3 // v7, KIP-734
	earliestLocalTimestamp = -4 // v8, KIP-405
	latestTieredTimestamp  = -5 // v9, KIP-1005
	earliestPendingUpload  = -6 // v11, KIP-1023
)

// specialTimestampVersions gives the request version that introduced each special timestamp.
var specialTimestampVersions = map[int64]int16{
	latestTimestamp: 0, earliestTimestamp: 0, maxTimestamp: 7, earliestLocalTimestamp: 8, latestTieredTimestamp: 9, earliestPendingUpload: 11,
}

// offsetNotAvailableMinVersion is the first ListOffsets version whose clients know OFFSET_NOT_AVAILABLE (KIP-207).
const offsetNotAvailableMinVersion = 5

// noOffset is the result of a search that has found nothing.
var noOffset = segment.TimestampOffset{Timestamp: -1, Offset: -1, LeaderEpoch: -1}

// ListOffsets finds the offsets of records by timestamp. It may wait for the disk, and stops when the client has gone.
func (s *Service) ListOffsets(c server.Client, req *kmsg.ListOffsetsRequest) *kmsg.ListOffsetsResponse {
	resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
	// A search by timestamp decompresses batches, and needs a slot for that, which bounds their memory. With a NonBlocking
	// slot, a search that needs tiered storage starts to load the records, and fails with ErrTierBusy instead of waiting.
	// Such searches are repeated at the end of this function, so the records of all partitions load in parallel.
	var slot batch.Slot = replication.NonBlocking{Slot: new(s.opts.Slots.For(c.Context(), c))}
	// Count how often the request names each partition, and then merge the repetitions.
	mentions := map[meta.TopicPartition]int{}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			mentions[meta.TopicPartition{Topic: t.Topic, Partition: p.Partition}]++
		}
	}
	type entry = kmsg.ListOffsetsRequestTopicPartition
	topics := wire.MergeTopics(req.Topics,
		func(t *kmsg.ListOffsetsRequestTopic) (string, *[]entry) { return t.Topic, &t.Partitions },
		func(p entry) int32 { return p.Partition })
	// Answer each partition. For a partition that awaits tiered storage, pending gets a function that repeats the search.
	var pending []func() (awaitsTier bool)
	resp.Topics = make([]kmsg.ListOffsetsResponseTopic, len(topics))
	for i, t := range topics {
		rt := &resp.Topics[i]
		rt.Topic, rt.Partitions = t.Topic, make([]kmsg.ListOffsetsResponseTopicPartition, len(t.Partitions))
		for j, p := range t.Partitions {
			rp := &rt.Partitions[j]
			rp.Default()
			rp.Partition, rp.Offset, rp.Timestamp = p.Partition, -1, -1
			if c.Context().Err() != nil { // the client has gone, so nobody reads the incomplete response
				return resp
			}
			if mentions[meta.TopicPartition{Topic: t.Topic, Partition: p.Partition}] > 1 {
				rp.ErrorCode = kerr.InvalidRequest.Code // the client could not tell two results for one partition apart
				continue
			}
			if awaitsTier := s.answerOffset(slot, req, t.Topic, p, rp); awaitsTier {
				pending = append(pending, func() bool { return s.answerOffset(slot, req, t.Topic, p, rp) })
			}
		}
	}
	// Repeat the pending searches, within one time limit for all. A partition that is still pending at the end keeps the
	// REQUEST_TIMED_OUT that answerOffset has set.
	deadline := time.Now().Add(tierSearchTimeout)
	for round := 0; len(pending) > 0 && time.Now().Before(deadline); round++ {
		if !wait.Sleep(c.Context().Done(), tierSearchBackoff.Delay(round)) {
			break // the client has gone
		}
		pending = slices.DeleteFunc(pending, func(retry func() bool) bool {
			awaitsTier := retry()
			return !awaitsTier
		})
	}
	return resp
}

// tierSearchTimeout is how long a ListOffsets request waits for the remote store.
const tierSearchTimeout = 5 * time.Second

var tierSearchBackoff = wait.Backoff{First: time.Millisecond, Max: 25 * time.Millisecond}

// answerOffset sets the result of one partition. If the records are still being loaded from tiered storage, it sets
// REQUEST_TIMED_OUT and returns true, and the caller may try again.
func (s *Service) answerOffset(
	slot batch.Slot, req *kmsg.ListOffsetsRequest, name string, q kmsg.ListOffsetsRequestTopicPartition, out *kmsg.ListOffsetsResponseTopicPartition,
) (awaitsTier bool) {
	err := s.listOffset(slot, req, name, q, out)
	out.ErrorCode = ErrorCode(err)
	if out.ErrorCode == kerr.OffsetNotAvailable.Code && req.Version < offsetNotAvailableMinVersion {
		out.ErrorCode = kerr.LeaderNotAvailable.Code
	}
	return err == replication.ErrTierBusy
}

// listOffset finds the offset that q asks for in one partition of the named topic, and stores it in out. If the topic is a
// view, which shows the records of another topic, the answer comes from that other topic.
func (s *Service) listOffset(
	slot batch.Slot, req *kmsg.ListOffsetsRequest, name string, q kmsg.ListOffsetsRequestTopicPartition, out *kmsg.ListOffsetsResponseTopicPartition,
) error {
	p, err := s.opts.Replicas.LookupSource(name, q.Partition)
	if err != nil {
		return err
	}
	minVersion, special := specialTimestampVersions[q.Timestamp]
	supportedSpecial := special && req.Version >= minVersion
	if q.Timestamp < 0 && !supportedSpecial {
		return kerr.UnsupportedVersion
	}
	// A tool sends the replica ID debuggingReplica (-2). It is told where the log ends even if the partition has no leader, so
	// that the operator can compare the replicas before an unclean election. The response has the leader epoch of the last
	// record, because the election compares that epoch too.
	if req.ReplicaID == debuggingReplica && q.Timestamp == latestTimestamp && p.State().Leader == isr.NoLeader {
		if report, ok := p.LogReport(election.LogQuery{}); ok {
			out.Offset, out.LeaderEpoch = report.EndOffset, int32(report.LastEpoch)
			return nil
		}
	}
	epoch := p.LeaderEpoch()
	// The request may see the offsets below bound. settled is false while a new leader's high watermark may still be below
	// the one that an earlier leader has announced.
	bound, settled, err := visibleEnd(p, req, q.CurrentLeaderEpoch)
	if err != nil {
		return err
	}
	found := noOffset
	switch q.Timestamp {
	case latestTimestamp:
		if !settled {
			return replication.ErrOffsetNotAvailable
		}
		found.Offset = bound
	case earliestTimestamp, earliestLocalTimestamp:
		found.Offset = p.Offsets().LogStart
		// With tiered storage, the local log may begin later than the partition.
		if q.Timestamp == earliestLocalTimestamp {
			found.Offset = max(found.Offset, p.Log().LogStartOffset())
		}
		found.LeaderEpoch = p.Log().EpochForOffset(found.Offset)
	case latestTieredTimestamp, earliestPendingUpload:
		found = tieredOffset(p, q.Timestamp)
	default: // a real timestamp, or maxTimestamp
		found, err = s.searchTimestamp(slot, p, req, q.Timestamp, epoch)
		if err != nil {
			return err
		}
		// Read the bound again, which also checks that the leader epoch is still the same. A leader that was deposed
		// during the search may have truncated its log.
		bound, _, err = visibleEnd(p, req, epoch)
		if err != nil {
			return replication.ErrNotLeader
		}
		if found.Offset >= bound {
			found = noOffset
		}
		// The record may lie above this leader's high watermark but below the one that an earlier leader announced. "Not
		// found" would then be wrong, so the client must retry.
		if found.Offset < 0 && !settled {
			return replication.ErrOffsetNotAvailable
		}
	}
	out.Offset, out.Timestamp, out.LeaderEpoch = found.Offset, found.Timestamp, found.LeaderEpoch
	// An offset without an epoch of its own, such as the latest one, gets the current leader epoch.
	if out.LeaderEpoch < 0 && found.Offset >= 0 {
		out.LeaderEpoch = epoch
	}
	return nil
}

// tieredOffset answers two special timestamps. For latestTieredTimestamp it returns the last offset in the remote store, and
// for earliestPendingUpload the first offset that waits for its upload. It returns noOffset if there is no such offset.
func tieredOffset(p *replication.Partition, timestamp int64) segment.TimestampOffset {
	found := noOffset
	t, o := p.Tier(), p.Offsets()
	if t == nil { // the partition has no remote store
		return found
	}
	// The store has the offsets [t.Start, t.End). They count only if it serves consumers, and is not just a backup.
	hasTieredRecords := t.Serves && t.Start < t.End
	switch {
	case timestamp == latestTieredTimestamp && hasTieredRecords:
		found.Offset, found.LeaderEpoch = t.End-1, int32(t.LastEpoch)
	case timestamp == earliestPendingUpload && hasTieredRecords:
		found.Offset, found.LeaderEpoch = t.End, p.Log().EpochForOffset(t.End)
	case timestamp == earliestPendingUpload && o.LogStart < o.LogEnd: // the whole log counts as pending
		found.Offset, found.LeaderEpoch = o.LogStart, p.Log().EpochForOffset(o.LogStart)
	}
	return found
}

// visibleEnd checks the replica's role and returns the first offset that the request may not see. settled is false as
// long as an earlier leader may have announced a higher high watermark (KIP-207). As in Kafka, a tool with the replica ID
// debuggingReplica may ask a follower, and sees the whole log.
func visibleEnd(p *replication.Partition, req *kmsg.ListOffsetsRequest, knownEpoch int32) (end int64, settled bool, err error) {
	if req.ReplicaID == debuggingReplica {
		return p.LogEndOffset(), true, p.CheckInspection(knownEpoch)
	}
	end, err = p.LatestOffset(knownEpoch)
	settled = err == nil
	if errors.Is(err, replication.ErrOffsetNotAvailable) {
		end, err = p.HighWatermark(), nil
	}
	if replication.Isolation(req.IsolationLevel) == replication.ReadCommitted {
		end = min(end, p.LastStableOffset())
	}
	return end, settled, err
}

// maxCommitWait is how long ListOffsets waits for a record that has just been appended to be committed. That normally
// takes milliseconds.
const maxCommitWait = 5 * time.Second

// searchTimestamp finds the first record at or after a timestamp, or the one with the largest timestamp. The record may
// be above the high watermark.
func (s *Service) searchTimestamp(
	slot batch.Slot, p *replication.Partition, req *kmsg.ListOffsetsRequest, timestamp int64, epoch int32,
) (segment.TimestampOffset, error) {
	if p.Log().Dir().Stalled() { // the search would hang on the disk
		return noOffset, kerr.RequestTimedOut
	}
	if timestamp != maxTimestamp {
		found, err := p.TimeSearch(slot).OffsetForTimestamp(timestamp)
		return found, p.ReadError(err)
	}
	found, err := p.TimeSearch(slot).MaxTimestamp()
	if err != nil || found.Offset < p.HighWatermark() || req.ReplicaID == debuggingReplica {
		return found, p.ReadError(err)
	}
	// The record with the largest timestamp is often not committed yet. Wait until the high watermark has passed it, or a
	// busy partition would appear to have no such record.
	ctx, cancel := context.WithTimeout(s.serving, maxCommitWait)
	defer cancel()
	if err = p.AwaitHighWatermark(ctx, epoch, found.Offset+1); errors.Is(err, context.DeadlineExceeded) {
		err = replication.ErrOffsetNotAvailable // clients retry
	}
	return found, err
}
