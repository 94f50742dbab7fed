package queuemodel

import (
	"fmt"
	"maps"
	"slices"

	"millrace/broker/feature/queue/trace"
	"millrace/tools/client/queues"
	"millrace/tools/client/records"
)

// finish works until the queue is empty, checks how each job has ended, and checks that the queue is usable.
func (r *runner) finish() {
	r.note("finish all jobs")
	r.endTransaction(true)
	r.acknowledge(slices.Clone(r.worker.held), accept)
	r.disconnect(0)
	r.eventually(func() error {
		r.work()
		if j := r.model.owedOccurrence(); j != nil {
			return fmt.Errorf("a schedule does not recur: %v", j)
		}
		return nil
	})
	r.eventually(func() error {
		r.cancelDistant()
		r.work()
		if n := r.count(); n > 0 {
			return fmt.Errorf("the queue shows %d jobs", n)
		}
		return r.checkEmpty()
	})
	r.observe(now(), func(m *model, _ span) error { return m.emptied() })
	r.listLetters()
	r.traceJobs()
	r.tallyJobs()
	r.note("use the empty queue")
	for _, p := range r.partitions() {
		r.send([]payload{{id: -1 - int(p), partition: p, size: 20, color: r.model.current().filter}}, false)
	}
	r.work()
}

// work accepts the jobs that can be received now. A frequent schedule could keep a slow machine at it for ever.
func (r *runner) work() {
	for range 100 {
		got := r.receive(step{n: 10})
		r.acknowledge(got, accept)
		if len(got) == 0 {
			return
		}
	}
}

// cancelDistant cancels the schedules, and the messages that are not due for a long time. The offsets are from the queue's
// own list, because a producer without a response has none.
func (r *runner) cancelDistant() {
	endless := func(j *job) bool { return j.may(delayed) && (j.kind == schedule || j.delayMs == distantMs) }
	if !slices.ContainsFunc(r.model.jobs, endless) {
		return
	}
	var page queues.WaitingPage
	r.eventually(func() (err error) {
		page, err = queues.ListWaiting(r.ctx, r.client, queues.WaitingQuery{Topic: r.queue, Limit: queues.MaxWaitingPage})
		return err
	})
	offsets := map[int]int64{}
	for _, w := range page.Messages {
		offsets[idOf(w.Record)] = w.Offset
	}
	for _, j := range slices.Clone(r.model.jobs) {
		offset, waits := offsets[j.id]
		switch {
		case !endless(j):
		case waits:
			r.cancelAt(j.id, j.partition, offset)
		default:
			r.observe(now(), func(m *model, _ span) error { return m.cancelled(j.id, refused) })
		}
	}
}

// awaitEmptyIfDone checks that a queue whose jobs have ended, or are expired or filtered out, is emptied without a worker.
func (r *runner) awaitEmptyIfDone() {
	r.eventually(func() error {
		at := r.present()
		for _, p := range r.partitions() {
			if _, most := r.model.bytes(p, at); most > 0 || r.producer.inTransaction {
				return nil
			}
		}
		err := r.checkEmpty()
		if err == nil {
			r.tally["checks: emptied without a further receive"]++
		}
		return err
	})
}

// checkEmpty returns an error unless all records are deleted.
func (r *runner) checkEmpty() error {
	bounds, err := records.ListRange(r.ctx, r.client, records.OffsetQuery{Topic: r.queue, Partitions: r.partitions()})
	if err == nil && !maps.Equal(bounds.Starts, bounds.Ends) {
		return fmt.Errorf("a queue with nothing to do keeps the offsets from %v to %v", bounds.Starts, bounds.Ends)
	}
	return err
}

// tracedAs maps the states of a trace to the ends that they allow.
var tracedAs = map[string]phase{
	trace.Accepted: accepted, trace.DeadLettered: dead, trace.TimedOut: expired, trace.Purged: purged,
	trace.Deleted: deleted, trace.PassedOver: absent, trace.Finished: finished,
}

// traceJobs asks how each job has ended that has an offset and was committed.
func (r *runner) traceJobs() {
	for _, j := range slices.Clone(r.model.jobs) {
		if j.offset < 0 || j.may(absent) {
			continue
		}
		r.eventually(func() error {
			q := trace.RecordQuery{Partition: j.partition, Offset: j.offset, Before: trace.Newest, ShareGroups: []string{r.queue}}
			a, err := queues.AskLeader(r.ctx, r.leaders, j.partition, trace.RecordCall, q)
			if err != nil {
				return err
			}
			g := a.Groups[0]
			as := tracedAs[g.State]
			switch {
			case as&(deleted|purged) != 0 && g.Note != "": // with priorities, it says that the job may have been accepted before
				as |= accepted
			case as == 0:
				return fmt.Errorf("the trace says %s %s, but %v", g.State, g.Reason, j)
			}
			r.observe(now(), func(m *model, _ span) error {
				return m.traced(sighting{id: j.id, partition: j.partition, offset: j.offset}, as)
			})
			r.tally["checks: trace says "+g.State]++
			return nil
		})
	}
}
