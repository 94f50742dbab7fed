package data

import (
	"millrace/net/server"
	"millrace/net/wire"
	"millrace/replication"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/valyala/bytebufferpool"
)

// noAborted is an empty list of aborted transactions, as opposed to null.
var noAborted = []wire.AbortedTransaction{}

// refuse responds with a top-level error.
func (op *fetchOp) refuse(code int16) {
	op.r.CountError(code)
	buf := bytebufferpool.Get()
	op.resp.Reset(buf.B, op.r.Header.APIVersion, op.r.Header.CorrelationID, op.throttleMs(), code, 0 /* sessionID */)
	op.resp.BeginTopics(0)
	op.resp.End(nil /* nodes */)
	buf.B = op.resp.B
	r := op.r // free clears op.r
	op.free()
	r.Reply(server.PooledPart(buf, 0 /* from */))
}

// finish encodes the response, hands it to the connection, and frees op.
//
// The records are not copied. They are in op.ranges, each of which refers to memory or to a part of a log file. The response
// consists of pieces of a pooled buffer with those ranges between them. The connection takes over their references.
func (op *fetchOp) finish() {
	// Decide which records the response has. MaxRecordBytes is 0 for a client that is over its quota. Hidden records are
	// those that consumers must not see, such as the delayed messages of a queue (fetchvisible.go).
	if op.r.MaxRecordBytes() == 0 {
		op.withholdRecords()
	} else if op.scanned.endsHidden {
		op.skipHiddenEnds() // where only hidden records remain, adds a batch that moves the client past them
	}
	if op.isFullFetch && op.r.MaxRecordBytes() > 0 {
		// This is a full fetch, not an incremental one. Have the connection's next full fetch begin with a partition that
		// did not fit in this response.
		op.noteResumePoint()
	}
	// Update the session, the metrics and the quota. A session ID of 0 tells the client that it has no session.
	sessionID := int32(0)
	if op.session != nil {
		sessionID = op.session.id
		op.omitUnchanged()
	}
	op.s.fetchStats.bytes.Add(int64(op.bytes))
	op.r.ChargeRecordBytes(op.bytes)

	buf := bytebufferpool.Get()
	op.resp.Reset(buf.B, op.r.Header.APIVersion, op.r.Header.CorrelationID, op.throttleMs(), 0 /* errorCode */, sessionID)
	// Encode everything but the records. Consecutive entries of one topic share a topic element.
	op.resp.BeginTopics(op.countTopics())
	var hints LeaderHints
	for i := 0; i < len(op.entries); {
		runLen, included := op.topicRun(i)
		if included > 0 {
			k := op.entries[i].key
			op.resp.BeginTopic([]byte(k.name), k.id, included)
			for j := i; j < i+runLen; j++ {
				if e := op.entries[j]; !e.omitted {
					op.encodePartition(e, &hints)
				}
			}
			op.resp.EndTopic()
		}
		i += runLen
	}
	op.resp.End(hints.Nodes)
	buf.B = op.resp.B

	// Put the records between the encoded pieces, and send the response.
	op.interleave(buf)
	r := op.r
	if op.session != nil {
		op.deactivateIdle() // the session's next fetches skip the partitions that have nothing to report
	}
	op.leaveSession() // before the reply, which lets the client send its next fetch
	r.Reply(op.parts...)
	op.ranges = op.ranges[:0] // the connection owns the references now
	op.free()
}

// omitUnchanged marks the entries that an incremental response leaves out. It also updates the session: the order in
// which the next fetch reads the partitions, and what the client has been told about each.
func (op *fetchOp) omitUnchanged() {
	op.rotateSession()
	for _, e := range op.entries {
		e.omitted = !op.isFullFetch && !e.mustReport()
		e.lastSent = e.state()
	}
}

// topicRun returns the number of consecutive entries from i on that belong to one topic, and how many of them are not
// omitted.
func (op *fetchOp) topicRun(i int) (n, included int) {
	k := op.entries[i].key
	for j := i; j < len(op.entries) && op.entries[j].key.name == k.name && op.entries[j].key.id == k.id; j++ {
		n++
		if !op.entries[j].omitted {
			included++
		}
	}
	return n, included
}

// countTopics returns the number of topic elements in the response.
func (op *fetchOp) countTopics() (topics int) {
	for i := 0; i < len(op.entries); {
		n, included := op.topicRun(i)
		if included > 0 {
			topics++
		}
		i += n
	}
	return topics
}

// encodePartition adds one partition to the response, without its records, and counts it in the metrics.
func (op *fetchOp) encodePartition(e *fetchEntry, hints *LeaderHints) {
	p := wire.FetchPartitionResponse{
		Index:                e.key.index,
		ErrorCode:            e.errorCode,
		HighWatermark:        e.highWatermark,
		LastStableOffset:     e.lastStable,
		LogStartOffset:       e.logStart,
		PreferredReadReplica: e.preferred,
		RecordsBytes:         e.bytes,
	}
	// For some errors, a client that reads from a follower gets no error code, and is sent back to the leader instead.
	if leader := op.leaderInsteadOfError(e); leader >= 0 {
		p.ErrorCode, p.PreferredReadReplica = 0, leader
	}
	if e.bytes > 0 {
		op.s.opts.Traffic.Consumed(e.partition.Topic, op.countRecords(e), e.bytes)
		op.r.NoteTopic(e.partition.Topic)
	}
	if op.listsAborted(e) {
		p.AbortedTransactions = noAborted
		if e.bytes > 0 {
			for _, t := range e.aborted {
				p.AbortedTransactions = append(p.AbortedTransactions, wire.AbortedTransaction{ProducerID: t.ProducerID, FirstOffset: t.FirstOffset})
			}
		}
	}
	if e.diverging.Epoch >= 0 { // the client's log diverges from this one
		p.DivergingEpoch = &e.diverging
	}
	if p.ErrorCode == kerr.NotLeaderForPartition.Code || p.ErrorCode == kerr.FencedLeaderEpoch.Code {
		p.CurrentLeader = op.leaderHint(hints, e)
	}
	op.r.CountError(p.ErrorCode)
	op.resp.Partition(&p)
}

// listsAborted reports whether the entry's list of aborted transactions is non-null. Kafka sends a list to
// read_committed consumers. At any isolation level, it also sends one with the errors that it detects before reading
// the log.
func (op *fetchOp) listsAborted(e *fetchEntry) bool {
	switch e.errorCode {
	case 0:
		return replication.Isolation(op.req.Isolation) == replication.ReadCommitted
	case kerr.UnknownTopicOrPartition.Code, kerr.UnknownTopicID.Code, kerr.TopicAuthorizationFailed.Code:
		return true
	}
	return false
}

// leaderHint returns the leader of an entry's partition if its epoch is newer than the client's, and otherwise nil.
func (op *fetchOp) leaderHint(hints *LeaderHints, e *fetchEntry) *wire.LeaderHint {
	if op.r.Header.APIVersion < fetchHintMinVersion {
		return nil
	}
	im := op.s.opts.Metadata.Image()
	// The topic may be a view, which stores no records of its own. Source then returns the topic that stores them.
	p := im.Source(im.TopicByID(e.key.id)).Partition(e.key.index)
	if p == nil || p.LeaderEpoch <= e.fetch.currentLeaderEpoch {
		return nil
	}
	return hints.Add(im, p, op.r.Conn.Listener())
}

// interleave builds op.parts, the pieces that the connection sends. The encoder copies no records into buf. For each
// partition that has records, it notes a split: the position in buf at which they belong. The splits are therefore in the
// order of the entries with data, and interleave puts the ranges of such an entry at each split.
func (op *fetchOp) interleave(buf *bytebufferpool.ByteBuffer) {
	pos := 0   // buf.B[:pos] is in op.parts already
	entry := 0 // the index of the next entry that may have data
	for _, split := range op.resp.Splits {
		op.parts = append(op.parts, server.Part{Bytes: buf.B[pos:split.At]})
		pos = split.At
		for op.entries[entry].bytes == 0 {
			entry++
		}
		e := op.entries[entry]
		for _, x := range op.ranges[e.firstRange : e.firstRange+e.rangeCount] {
			op.parts = append(op.parts, server.Part{Bytes: x.Mem, Fd: x.Fd, Off: x.Off, Len: x.Len, Ref: x.Ref})
		}
		entry++
	}
	op.parts = append(op.parts, server.PooledPart(buf, pos))
}
