package data

import (
	"cmp"
	"slices"
	"sync"

	"millrace/net/server"
)

// The partitions of a fetch share its limits, so those that are read first can starve the others. In a session, the
// broker rotates them. Without one, Kafka leaves that to the client (KIP-74). But librdkafka can send the same order
// again and again, and no client knows of this broker's limits on files, scans and copies. So a fetch without a session
// begins with the first partition for which the previous one on its connection had no room.

// resumePoints holds a resumePoint for each connection that has had one.
type resumePoints struct{ byConn sync.Map }

// resumePoint describes the last fetch of a connection that has left out a partition with records.
type resumePoint struct {
	leftOut partitionKey
	// served and offset are the first partition that returned data, if any, and where it was read.
	served partitionKey
	offset int64
}

func (r *resumePoints) set(c *server.Conn, p resumePoint) {
	if _, known := r.byConn.Swap(c, p); !known {
		c.OnClose(func() { r.byConn.Delete(c) })
	}
}

// chooseStart chooses the entry that a full fetch reads first. The response keeps the order of the request. A fetch that
// asks for the same records again is read in the order of the request, as in Kafka.
func (op *fetchOp) chooseStart() {
	if !op.full || len(op.entries) < 2 {
		return
	}
	v, ok := op.s.resumePoints.byConn.Load(op.r.Conn)
	if !ok {
		return
	}
	p := v.(resumePoint)
	asksAgain := slices.ContainsFunc(op.entries, func(e *fetchEntry) bool { return e.key == p.served && e.fetch.fetchOffset <= p.offset })
	if !asksAgain {
		op.start = max(slices.IndexFunc(op.entries, func(e *fetchEntry) bool { return e.key == p.leftOut }), 0)
	}
}

// noteResumePoint records where the next full fetch of the connection begins.
func (op *fetchOp) noteResumePoint() {
	var served, leftOut *fetchEntry
	for i := range op.entries {
		switch e := op.entryAt(i); {
		case e.bytes > 0:
			served = cmp.Or(served, e)
		case i > 0 && op.isLeftOut(e): // the first had room, so it has another problem, such as a stalled disk
			leftOut = cmp.Or(leftOut, e)
		}
	}
	if leftOut == nil {
		return
	}
	p := resumePoint{leftOut: leftOut.key}
	if served != nil {
		p.served, p.offset = served.key, served.fetch.fetchOffset
	}
	op.s.resumePoints.set(op.r.Conn, p)
}

// isLeftOut reports whether an entry without data may have records to return.
func (op *fetchOp) isLeftOut(e *fetchEntry) bool {
	return !e.endsFetch() && e.search.end == endNotHidden && e.fetch.fetchOffset < op.bound(e)
}

// entryAt returns the entry that is read in the i-th place.
func (op *fetchOp) entryAt(i int) *fetchEntry { return op.entries[(op.start+i)%len(op.entries)] }

// rotateSession moves the partitions that have returned data, or were scanned for it, to the end of the session's order.
// The first one that was scanned becomes the last, because it had the largest share of the scan.
func (op *fetchOp) rotateSession() {
	var firstScanned *fetchEntry
	for i := range op.entries {
		e := op.entryAt(i)
		if e.bytes > 0 || e.search.scanned {
			op.moveToBack(e)
		}
		if e.search.scanned && firstScanned == nil {
			firstScanned = e
		}
	}
	if firstScanned != nil {
		op.moveToBack(firstScanned)
	}
}
