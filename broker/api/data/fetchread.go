package data

import (
	"cmp"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/node/replica"
	"millrace/net/wire"
	"millrace/replication"
	"millrace/segment"
)

// This file reads one entry of a fetch: it finds the partition, checks the replica and the client's position, and adds
// the records to the response. fetch.go explains the passes that call it.

// The reasons for which a read finds no records now, but may find some when it is repeated.
var (
	errAwaitsTier = errors.New("the records are being loaded from the remote store")
	errOutOfFiles = errors.New("no file descriptor is available for the records")
)

// read replaces the result of an entry. The only possible error is segment.ErrWouldBlock. Any other error is for the client, and
// becomes the entry's error code.
func (op *fetchOp) read(e *fetchEntry, block bool) error {
	e.fetchResult = emptyResult
	// Assume that the partition hides no records, until this read finds otherwise. The rest of e.search carries over, so
	// that a search for visible records continues where the last pass has stopped.
	e.search.end = endNotHidden
	op.hiding.entry = entryHiding{}
	e.firstRange = len(op.ranges)
	err := op.readPartition(e, block)
	if err == nil || err == segment.ErrWouldBlock {
		return err
	}
	op.dropRanges(e.firstRange)
	switch err {
	case errAwaitsTier:
		op.awaitsTier = true
	case errOutOfFiles:
		op.outOfFiles = true
	default:
		e.errorCode = ErrorCode(err)
		e.highWatermark, e.lastStable, e.logStart = -1, -1, -1
	}
	return nil
}

// readPartition checks the client's position in the partition, and reads the records there if this replica should serve them.
func (op *fetchOp) readPartition(e *fetchEntry, block bool) error {
	if err := op.resolvePartition(e); err != nil {
		e.partition = nil // resolvePartition may have set it before it refused the replica
		return err
	}
	// Check that this replica can serve the fetch offset. A client that has diverged, or that should read from another
	// replica, gets no records.
	offsets := e.partition.Offsets()
	if err := cmp.Or(e.checkFollowerOffset(offsets), e.checkLeaderOffset(offsets)); err != nil {
		return err
	}
	e.highWatermark, e.lastStable, e.logStart = offsets.HighWatermark, offsets.LastStable, offsets.LogStart
	if err := e.checkDivergence(); err != nil {
		return err
	}
	if e.diverging.Epoch >= 0 {
		return nil
	}
	e.preferred = op.preferredReplica(e, offsets)
	if e.preferred >= 0 {
		return nil
	}
	op.skipDeleted(e) // in a queue that deletes consumed records, raises the fetch offset to the log start offset
	return op.readRecords(e, offsets.LogEnd, block)
}

// readRecords adds as many of the entry's records to the response as fit. It returns errAwaitsTier or errOutOfFiles if a
// later pass may find records that this one cannot read.
func (op *fetchOp) readRecords(e *fetchEntry, logEnd int64, block bool) (err error) {
	limit := min(int(e.fetch.maxBytes), op.maxBytes-op.bytes)
	responseEmpty := op.bytes == 0
	hasRoom := limit > 0 || responseEmpty // the first batch of a response may exceed the limits (KIP-74)
	switch {
	case !hasRoom:
		// The entry gets no records in this response. The log is not read, so it cannot report a bad offset itself.
		if e.fetch.fetchOffset < e.logStart || e.fetch.fetchOffset > logEnd {
			err = segment.ErrOffsetOutOfRange
		}
	case op.fileRanges >= op.s.maxFilesPerFetch && e.fetch.fetchOffset < op.visibleEnd(e):
		return errOutOfFiles // the entry has records, but the fetch already holds its share of open files
	default:
		err = op.readLog(e, limit, responseEmpty, block)
	}
	switch {
	case err == nil:
		op.countRanges(e)
		op.hasMoreData = op.hasMoreData || op.cutShort(e, responseEmpty)
	case err == segment.ErrWouldBlock: // returned as it is, so that the caller starts a cold read
	case err == replication.ErrTierBusy || errors.Is(err, replication.ErrTierFailed):
		return errAwaitsTier
	case op.wasDeletedDuringRead(e, err):
		// The queue has deleted more records meanwhile. Read the entry again, from the new log start offset.
		op.dropRanges(e.firstRange)
		return op.read(e, block)
	case segment.IsTransient(err): // a lack of file descriptors or disk space, which may pass
		return errOutOfFiles
	}
	return err
}

// countRanges assigns op.ranges[e.firstRange:] to the entry, and counts their bytes and how many of them are in files.
func (op *fetchOp) countRanges(e *fetchEntry) {
	e.rangeCount = len(op.ranges) - e.firstRange
	for _, x := range op.ranges[e.firstRange:] {
		e.bytes += x.Len
		if x.Mem == nil {
			op.fileRanges++
		}
	}
}

// cutShort reports whether the partition has more data that waiting would not add to the response. Kafka does not wait in
// these cases either. responseEmpty says that no earlier entry has added records to the response.
func (op *fetchOp) cutShort(e *fetchEntry, responseEmpty bool) bool {
	switch {
	case e.bytes == 0:
		// The partition has records, but they did not fit after those of the other entries.
		return !responseEmpty && e.fetch.fetchOffset < op.visibleEnd(e)
	case e.bytes >= int(e.fetch.maxBytes), e.fetch.fetchOffset < e.partition.Log().LogStartOffset():
		// The entry has reached its own size limit, or its records lie before the local log, as in tiered storage.
		return true
	}
	// A read stops at the end of a segment, although later segments may have more records.
	return e.bytes < op.minBytes() && e.partition.Log().HasMoreAfter(e.fetch.fetchOffset, op.visibleEnd(e))
}

// visibleEnd returns the first offset of the entry's partition that this consumer may not see.
func (op *fetchOp) visibleEnd(e *fetchEntry) int64 {
	if replication.Isolation(op.req.Isolation) == replication.ReadCommitted {
		return e.lastStable
	}
	return e.highWatermark
}

// resolvePartition authorizes the entry's topic, sets e.partition and e.role, and checks that the local replica may serve the
// request. It also sets op.roleChanged if the role differs from that of the previous read.
func (op *fetchOp) resolvePartition(e *fetchEntry) error {
	if err := op.authorize(e.key); err != nil {
		return err
	}
	p, err := op.lookup(e)
	if err != nil {
		return err
	}
	e.seenChanges = p.Changes() // before the read, so that a change during the read wakes the fetch
	role := roleOf(p)
	if e.hasRole && role != e.role {
		op.roleChanged = true
	}
	e.partition = p
	e.role, e.hasRole = role, true
	switch {
	case op.req.ReplicaID == debuggingReplica: // a tool that compares replicas may read from any of them
		return p.CheckInspection(e.fetch.currentLeaderEpoch)
	case op.r.Header.APIVersion >= followerReadMinVersion && op.req.ReplicaID != wire.MirrorReplica:
		// A consumer may read from a follower (KIP-392). A mirror in another cluster always reads from the leader.
		return p.CheckFollowerRead(e.fetch.currentLeaderEpoch)
	}
	return p.CheckLeaderEpoch(e.fetch.currentLeaderEpoch)
}

// lookup returns the partition of an entry, by topic ID from version 13 on and by name before.
func (op *fetchOp) lookup(e *fetchEntry) (*replication.Partition, error) {
	if op.req.ReplicaID >= 0 { // a follower; Millrace replicates with package replication/stream, never with Fetch
		return nil, kerr.NotLeaderForPartition
	}
	var t *replica.Topic
	if op.r.Header.APIVersion >= 13 {
		if t = op.s.opts.Replicas.TopicByID(e.key.id); t == nil {
			return nil, kerr.UnknownTopicID
		}
	} else if t = op.s.opts.Replicas.Topic([]byte(e.key.name)); t == nil {
		return nil, kerr.UnknownTopicOrPartition
	}
	if t.Config().FiltersFetches { // a view, or a queue that hides records
		return op.lookupHiding(t, e.key.index)
	}
	return t.Lookup(e.key.index)
}

// checkDivergence sets e.diverging if the client's last fetched epoch ended before its fetch offset. The client then has records
// that this log does not have (KIP-595).
func (e *fetchEntry) checkDivergence() error {
	if e.fetch.lastFetchedEpoch < 0 {
		return nil
	}
	epoch, end := localEndOfEpoch(e.partition, e.fetch.lastFetchedEpoch)
	if epoch < 0 { // the log never had this epoch, so the point of divergence is unknown
		return kerr.OffsetOutOfRange
	}
	if epoch != e.fetch.lastFetchedEpoch || end < e.fetch.fetchOffset {
		e.diverging = wire.DivergingEpoch{Epoch: epoch, EndOffset: end}
	}
	return nil
}
