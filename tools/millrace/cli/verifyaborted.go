package cli

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/segment/batch"
)

// abortCheck compares what a replica tells read_committed consumers about its transactions with their markers.
type abortCheck struct {
	listed   []kmsg.FetchResponseTopicPartitionAbortedTransaction // of the current response and not reached yet, in order
	aborting map[int64]bool                                       // the producers whose batches a consumer would drop
	open     map[int64]checkedTxn                                 // by producer ID
	wrong    []checkedTxn
}

// checkedTxn is a transaction, and what a consumer does with its records.
type checkedTxn struct {
	first, last      int64
	dropped, visible bool // some of them
	committed        bool
}

// beginResponse takes the list of a response to a read_committed fetch.
func (c *abortCheck) beginResponse(listed []kmsg.FetchResponseTopicPartitionAbortedTransaction) {
	slices.SortFunc(listed, func(a, b kmsg.FetchResponseTopicPartitionAbortedTransaction) int {
		return cmp.Compare(a.FirstOffset, b.FirstOffset)
	})
	c.listed, c.aborting = listed, map[int64]bool{}
	if c.open == nil {
		c.open = map[int64]checkedTxn{}
	}
}

// add follows a consumer through the next batch of the response.
func (c *abortCheck) add(b batch.Batch) {
	for len(c.listed) > 0 && c.listed[0].FirstOffset <= b.LastOffset() {
		c.aborting[c.listed[0].ProducerID], c.listed = true, c.listed[1:]
	}
	if !b.IsTransactional() || b.Count() == 0 {
		return
	}
	id := b.ProducerID()
	t, open := c.open[id]
	if m, isMarker := b.Marker(); isMarker {
		t.committed = m.Commit
		if m.Commit && t.dropped || !m.Commit && t.visible {
			c.wrong = append(c.wrong, t)
		}
		delete(c.open, id)
		if !m.Commit {
			delete(c.aborting, id)
		}
		return
	}
	if !open {
		t.first = b.BaseOffset()
	}
	t.last, t.dropped, t.visible = b.LastOffset(), t.dropped || c.aborting[id], t.visible || !c.aborting[id]
	c.open[id] = t
}

func (t checkedTxn) problem() string {
	if t.committed {
		return "committed, but listed as aborted"
	}
	return "aborted, but not listed as aborted"
}
