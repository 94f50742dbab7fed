package history

import (
	"cmp"
	"maps"
	"slices"
	"sync"
)

// Jobs is the history of one work queue. A job is known by its ID. It can have several records, because a dead letter that is
// sent back is a new record.
type Jobs struct {
	mu       sync.Mutex
	rules    JobRules
	jobs     []*job // by ID
	records  map[Place]*jobRecord
	findings map[int32]*findings
	counts   JobCounts
	accepted map[int32]int64 // by partition
	// now orders the events. It advances with each of them.
	now Moment
	// purgedUntil is the end of the last purge. While purging is set, a purge may still take effect.
	purgedUntil Moment
	purging     bool
}

// JobRules are the settings of a queue that the checks depend on.
type JobRules struct {
	Attempts          int
	Ordered           bool
	DeadLetterExpired bool
}

// Place names a record.
type Place struct {
	Partition int32
	Offset    int64
}

// JobDelivery is a record that a worker has received.
type JobDelivery struct {
	Place
	ID      int
	Attempt int
	// Asked is not later than the request for the record.
	Asked Moment
}

// JobLetter is a dead letter.
type JobLetter struct {
	Place  // of the record that was given up
	ID     int
	Reason string
}

// JobCounts says what a history has covered.
type JobCounts struct {
	Acknowledged, Deliveries, Accepted, DeadLetters int64
	// Dropped counts the jobs that have expired or were purged, and Unconfirmed those whose only end is an accept without a
	// confirmation. Check sets both.
	Dropped, Unconfirmed int64
	// ByDeposedLeader counts the deliveries of records that were finished or purged before the request.
	ByDeposedLeader int64
}

type job struct {
	partition          int32
	key                string
	mayExpire          bool
	sent, acknowledged Moment
	// purged is the end of the first purge that began after the acknowledgement.
	purged Moment
}

type jobRecord struct {
	Place
	id                       int
	firstDelivery            Moment
	firstAccept, firstReject Moment // when they were sent
	// finishSent and finished are the sending and the confirmation of the accept or reject that has succeeded.
	finishSent, finished Moment
	accepted             bool
	reason               string // of its dead letter
}

// NewJobs returns an empty history.
func NewJobs(rules JobRules) *Jobs {
	return &Jobs{rules: rules, records: map[Place]*jobRecord{}, findings: map[int32]*findings{}, accepted: map[int32]int64{}}
}

func (h *Jobs) tick() Moment {
	h.now++
	return h.now
}

func (h *Jobs) report(kind Kind, partition int32, format string, args ...any) {
	if h.findings[partition] == nil {
		h.findings[partition] = &findings{partition: partition}
	}
	h.findings[partition].add(kind, format, args...)
}

// Now returns a moment after all events so far.
func (h *Jobs) Now() Moment {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.tick()
}

// Send returns the ID of a job that is about to be sent. mayExpire says that its TTL is shorter than the run.
func (h *Jobs) Send(partition int32, key string, mayExpire bool) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.jobs = append(h.jobs, &job{partition: partition, key: key, mayExpire: mayExpire, sent: h.tick()})
	return len(h.jobs) - 1
}

// Acknowledge records that the broker has stored a job.
func (h *Jobs) Acknowledge(id int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.jobs[id].acknowledged = h.tick()
	h.counts.Acknowledged++
}

// record returns nil, and reports a violation, if the job cannot be at that place.
func (h *Jobs) record(at Place, id int) *jobRecord {
	if id < 0 || id >= len(h.jobs) || h.jobs[id].partition != at.Partition {
		h.report(Phantom, at.Partition, "offset %d has job %d, which was not sent there", at.Offset, id)
		return nil
	}
	if h.records[at] == nil {
		h.records[at] = &jobRecord{Place: at, id: id}
	}
	if r := h.records[at]; r.id != id {
		h.report(Changed, at.Partition, "offset %d had job %d, and now has job %d", at.Offset, r.id, id)
		return nil
	}
	return h.records[at]
}

// Deliver records a delivery.
func (h *Jobs) Deliver(d JobDelivery) {
	h.mu.Lock()
	defer h.mu.Unlock()
	r := h.record(d.Place, d.ID)
	if r == nil {
		return
	}
	h.counts.Deliveries++
	r.firstDelivery = cmp.Or(r.firstDelivery, h.tick())
	if d.Attempt < 1 || d.Attempt > h.rules.Attempts {
		h.report(OverLimit, d.Partition, "offset %d has the attempt %d", d.Offset, d.Attempt)
	}
	if r.finished.precedes(d.Asked) || h.jobs[d.ID].purged.precedes(d.Asked) {
		h.counts.ByDeposedLeader++
	}
}

// precedes reports whether an event has happened, and did so before another.
func (m Moment) precedes(other Moment) bool { return m != 0 && m < other }

// Finish records that an accept or a reject is about to be sent. Call the result if the broker confirms it.
func (h *Jobs) Finish(d JobDelivery, accept bool) (confirm func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	r, sent := h.record(d.Place, d.ID), h.tick()
	switch {
	case r == nil:
		return func() {}
	case accept:
		r.firstAccept = cmp.Or(r.firstAccept, sent)
	default:
		r.firstReject = cmp.Or(r.firstReject, sent)
	}
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		if r.finished != 0 {
			h.report(Duplicate, d.Partition, "offset %d was finished twice", d.Offset)
		}
		if h.jobs[d.ID].purged.precedes(d.Asked) {
			h.report(Redelivered, d.Partition, "offset %d was received and finished after the purge of its job %d", d.Offset, d.ID)
		}
		r.finishSent, r.finished, r.accepted = sent, h.tick(), accept
		if accept {
			h.counts.Accepted++
			h.accepted[d.Partition]++
		}
	}
}

// Purge records that a purge is about to be sent. Call the result if the broker confirms it.
func (h *Jobs) Purge() (confirm func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	began := h.tick()
	h.purging = true
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.purging, h.purgedUntil = false, h.tick()
		for _, j := range h.jobs {
			if j.acknowledged.precedes(began) {
				j.purged = cmp.Or(j.purged, h.purgedUntil)
			}
		}
	}
}

// DeadLetter records a dead letter. It must be called before the letter is sent back.
func (h *Jobs) DeadLetter(l JobLetter) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.deadLetter(l)
}

func (h *Jobs) deadLetter(l JobLetter) {
	r := h.record(l.Place, l.ID)
	if r == nil {
		return
	}
	if r.reason == "" {
		h.counts.DeadLetters++
	}
	r.reason = l.Reason
	if l.Reason == "expired" && !h.jobs[l.ID].mayExpire {
		h.report(Early, l.Partition, "offset %d has expired before its TTL", l.Offset)
	}
	if l.Reason == "rejected" && r.firstReject == 0 {
		h.report(Phantom, l.Partition, "offset %d is a dead letter as rejected, but no worker has rejected it", l.Offset)
	}
}

// Check judges every job, once the queue is empty. remaining are the dead letters that have not been sent back.
func (h *Jobs) Check(remaining []JobLetter) {
	h.mu.Lock()
	defer h.mu.Unlock()
	ended, tried := map[int]bool{}, map[int]bool{}
	for _, l := range remaining {
		h.deadLetter(l)
		ended[l.ID] = true
	}
	records := slices.SortedFunc(maps.Values(h.records), func(a, b *jobRecord) int { return cmp.Compare(a.Offset, b.Offset) })
	for _, r := range records {
		ended[r.id] = ended[r.id] || r.accepted
		tried[r.id] = tried[r.id] || r.firstAccept != 0 && r.finished == 0 && r.reason == ""
		j := h.jobs[r.id]
		switch {
		case r.accepted && r.reason != "":
			h.report(Phantom, r.Partition, "offset %d was accepted, and is a dead letter (%s)", r.Offset, r.reason)
		case r.reason == "" && !r.accepted && (r.firstAccept == 0 || r.finished != 0) && !h.mayBeDropped(j):
			h.report(Lost, r.Partition, "offset %d was given up without a dead letter", r.Offset)
		}
	}
	for id, j := range h.jobs {
		switch {
		case j.acknowledged == 0 || ended[id]:
		case tried[id]:
			h.counts.Unconfirmed++
		case h.mayBeDropped(j):
			h.counts.Dropped++
		default:
			h.report(Lost, j.partition, "job %d was neither accepted nor is it a dead letter", id)
		}
	}
	if h.rules.Ordered {
		h.checkOrder(records)
	}
}

func (h *Jobs) mayBeDropped(j *job) bool {
	return j.mayExpire && !h.rules.DeadLetterExpired || h.purging || j.sent < h.purgedUntil
}

// checkOrder checks that no record was delivered before every earlier one with its key could have been finished. That
// holds for a deposed leader too: it may repeat a finished record, but it cannot store a finish, and so frees no key.
func (h *Jobs) checkOrder(byOffset []*jobRecord) {
	type lane struct {
		partition int32
		key       string
	}
	last := map[lane]*jobRecord{} // the record that was finished last
	for _, r := range byOffset {
		l := lane{r.Partition, h.jobs[r.id].key}
		before := last[l]
		if before != nil && r.firstDelivery.precedes(h.earliestFinish(before)) {
			h.report(Reordered, r.Partition, "offset %d was delivered while offset %d with the key %s was unfinished", r.Offset, before.Offset, l.key)
		}
		if before == nil || h.earliestFinish(r) > h.earliestFinish(before) {
			last[l] = r
		}
	}
}

// earliestFinish returns a moment until which a record was certainly unfinished.
func (h *Jobs) earliestFinish(r *jobRecord) Moment {
	switch {
	case r.finished != 0:
		return r.finishSent
	case r.reason == "rejected":
		return r.firstReject
	case r.reason == "" && !h.mayBeDropped(h.jobs[r.id]):
		return r.firstAccept
	}
	return 0 // the broker has given it up
}

// Accepted returns the number of confirmed accepts in a partition.
func (h *Jobs) Accepted(partition int32) int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.accepted[partition]
}

// Counts returns what the history has covered.
func (h *Jobs) Counts() JobCounts {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.counts
}

// Found returns the violations so far.
func (h *Jobs) Found() (found []Violation) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, p := range slices.Sorted(maps.Keys(h.findings)) {
		found = append(found, h.findings[p].list()...)
	}
	return found
}
