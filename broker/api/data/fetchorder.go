package data

import (
	"slices"
	"sync"

	"millrace/net/server"
)

// The partitions of a fetch share its limits, so those that are read first can starve the others. This file varies the order:
//   - For an incremental fetch, the session moves the partitions that have returned data to the end (rotateSession).
//   - A full fetch begins with the first partition that the connection's previous full fetch had no room for (chooseStart).
//
// Kafka leaves the order of a full fetch to the client (KIP-74). That is not enough here: librdkafka can send the same order
// again and again. This broker also has limits that no client knows of: on the files that a fetch opens, the batches that it
// copies, and the bytes that it scans for visible records. Such a scan is needed where records are hidden from consumers, as
// the delayed messages of a queue are (fetchvisible.go).

// resumePoints maps a *server.Conn to its resumePoint, from the first fetch that leaves out a partition until the
// connection closes.
type resumePoints struct{ byConn sync.Map }

// resumePoint describes the last fetch of a connection that has left out a partition with records.
type resumePoint struct {
	leftOut partitionKey // the first partition that had records but returned none
	// served is the first partition that returned data, if any, and servedOffset is its fetch offset. chooseStart compares
	// them with the next request, to tell whether the client has advanced.
	served       partitionKey
	servedOffset int64
}

func (r *resumePoints) set(c *server.Conn, p resumePoint) {
	if _, known := r.byConn.Swap(c, p); !known {
		c.OnClose(func() { r.byConn.Delete(c) })
	}
}

// chooseStart chooses the entry that a full fetch reads first. An entry is one partition of the fetch. The response
// keeps the order of the request.
func (op *fetchOp) chooseStart() {
	if !op.isFullFetch || len(op.entries) < 2 {
		return
	}
	v, ok := op.s.resumePoints.byConn.Load(op.r.Conn)
	if !ok {
		return
	}
	p := v.(resumePoint)
	// A client that has not advanced in the partition that was served asks for the same records again. Starting at
	// leftOut could leave no room for those records. Such a fetch is read in the order of the request, as in Kafka.
	asksAgain := func(e *fetchEntry) bool { return e.key == p.served && e.fetch.fetchOffset <= p.servedOffset }
	if slices.ContainsFunc(op.entries, asksAgain) {
		return
	}
	// If the request no longer names the partition that was left out, IndexFunc returns -1 and the fetch starts at 0.
	op.startIndex = max(slices.IndexFunc(op.entries, func(e *fetchEntry) bool { return e.key == p.leftOut }), 0)
}

// noteResumePoint records where the next full fetch of the connection begins.
func (op *fetchOp) noteResumePoint() {
	var served, leftOut *fetchEntry // the first entry that has returned data, and the first that was left out
	for i := range op.entries {
		switch e := op.entryAt(i); {
		case e.bytes > 0:
			if served == nil {
				served = e
			}
		case i == 0:
			// The entry that was read first had all the room. It lacks data for another reason, such as a stalled disk.
		case op.isLeftOut(e):
			if leftOut == nil {
				leftOut = e
			}
		}
	}
	if leftOut == nil {
		return
	}
	p := resumePoint{leftOut: leftOut.key}
	if served != nil {
		p.served, p.servedOffset = served.key, served.fetch.fetchOffset
	}
	op.s.resumePoints.set(op.r.Conn, p)
}

// isLeftOut reports whether an entry without data may have records to return. All of these must be true:
//   - The entry has no error, diverging epoch or preferred read replica to report (endsFetch).
//   - Its remaining records are not known to be hidden.
//   - Its fetch offset is below the end that the client may see.
func (op *fetchOp) isLeftOut(e *fetchEntry) bool {
	return !e.endsFetch() && e.search.end == endNotHidden && e.fetch.fetchOffset < op.visibleEnd(e)
}

// entryAt returns the entry that is read in the i-th place.
func (op *fetchOp) entryAt(i int) *fetchEntry { return op.entries[(op.startIndex+i)%len(op.entries)] }

// rotateSession moves to the end of the session's order the partitions that have returned data, and those that were
// scanned for visible records. The partition that was scanned first becomes the very last, because it had the largest
// share of the bytes that one pass may scan. A pass is one read of the fetch's active partitions (fetchOp.collect).
func (op *fetchOp) rotateSession() {
	var firstScanned *fetchEntry
	for i := range op.entries {
		e := op.entryAt(i)
		if e.bytes > 0 || e.search.wasScanned {
			op.moveToBack(e)
		}
		if e.search.wasScanned && firstScanned == nil {
			firstScanned = e
		}
	}
	if firstScanned != nil {
		op.moveToBack(firstScanned)
	}
}
