package window

import (
	"slices"
	"time"
)

// maxExcess is the number of records by which the rest of a batch may exceed Limits.MaxUnfinished. It keeps the largest
// batches of librdkafka's defaults whole.
const maxExcess = 10_000

// Request is the progress of one fetch, which may acquire records from several windows.
type Request struct {
	Owner      Owner
	Worker     Worker
	MaxRecords int64
	// Exact makes MaxRecords and Limits.MaxUnfinished hard limits. Otherwise a batch that is begun is acquired to its
	// end, so that no batch is sent to two consumers, but only within maxExcess.
	Exact bool
	// RangeRecords is the length at which a Delivery is not extended by a further batch, unless Exact is set.
	RangeRecords int64

	// Records is the number of records acquired so far.
	Records int64
	// Withheld means that the owner gets the next record only when it has acknowledged a suspect record that it holds.
	Withheld bool
	closed   bool // the fetch must get no further records, because of a suspect record
	suspects suspects
}

// suspects describes the records that a fetch may still acquire once it has acquired a suspect record. They can be in
// several batches.
type suspects struct {
	window     *Window // nil if the fetch has no suspect record
	deliveries int16
	left       int64
}

// Done reports whether the request can acquire no more records.
func (r *Request) Done() bool { return r.closed || r.Records >= r.MaxRecords }

// Delivery is a range of acquired offsets, including both ends.
type Delivery struct {
	First, Last int64
	Count       int16 // 1 for the first delivery
}

// Next returns the first offset at or after from that can be acquired if the log has it. It never returns an offset
// beyond the window's end, and reports false if the window is full and has no such record available.
func (w *Window) Next(from int64) (offset int64, ok bool) {
	if w.freeLocks() <= 0 {
		return w.end, false
	}
	if r, ok := w.nextAvailable(from, w.end); ok {
		return r.first, true
	}
	return w.end, w.room() > 0
}

// freeLocks returns how many more records may be acquired. A restored window can have any number available.
func (w *Window) freeLocks() int64 {
	if w.order != nil { // no batch is acquired to its end
		return w.Limits.MaxUnfinished - w.counts[Acquired]
	}
	return w.Limits.MaxUnfinished + maxExcess - w.counts[Acquired]
}

// nextAvailable returns the first available run with an offset between from and last, cut to begin at from.
func (w *Window) nextAvailable(from, last int64) (run, bool) {
	if w.counts[Available] == 0 {
		return run{}, false
	}
	fromFront := from <= w.availableFrom
	for _, r := range w.runs[w.search(max(from, w.availableFrom)):] {
		if fromFront {
			w.availableFrom = r.first
		}
		if r.first > last {
			break
		}
		if r.state == Available {
			r.first = max(r.first, from)
			return r, true
		}
	}
	return run{}, false
}

// Acquire locks for req what it may have of the batch with the offsets first to last, and appends that to dst. Offsets
// before the batch that were never delivered must have been skipped; otherwise Acquire does nothing.
func (w *Window) Acquire(dst []Delivery, req *Request, first, last int64, now time.Time) []Delivery {
	if req.Done() || first > w.end {
		return dst
	}
	for !req.closed && !(req.Exact && req.Done()) && w.freeLocks() > 0 {
		r, ok := w.nextAvailable(first, last)
		if s := req.suspects; s.window != nil && (s.window != w || ok && r.deliveries != s.deliveries || !ok && last >= w.end) {
			req.closed = true
			break
		}
		if !ok {
			if r, ok = w.admit(req, last); !ok {
				break
			}
		}
		n := min(min(r.last, last)-r.first+1, w.freeLocks())
		if r.deliveries >= w.suspectFrom() {
			if n = w.limitSuspects(req, r, n); n == 0 {
				break
			}
		}
		if req.Exact {
			n = min(n, req.MaxRecords-req.Records)
		}
		locked := status{state: Acquired, deliveries: r.deliveries + 1, owner: req.Owner, worker: req.Worker, until: now.Add(w.Limits.LockDuration)}
		w.transition(span{r.first, r.first + n - 1}, func(status) status { return locked })
		req.Records, first = req.Records+n, r.first+n
		dst = req.appendDelivery(dst, Delivery{r.first, r.first + n - 1, locked.deliveries})
	}
	return dst
}

// admit adds records up to last that were never delivered to the window, as far as req can acquire them.
func (w *Window) admit(req *Request, last int64) (run, bool) {
	r := run{span: span{w.end, min(last, w.end+w.room()+maxExcess-1)}}
	if req.Exact {
		r.last = min(last, w.end+min(w.room(), req.MaxRecords-req.Records)-1)
	}
	if w.room() <= 0 || r.len() <= 0 {
		return r, false
	}
	w.extend(r.last, r.status)
	return r, true
}

func (r *Request) appendDelivery(dst []Delivery, d Delivery) []Delivery {
	if len(dst) > 0 {
		prev := &dst[len(dst)-1]
		if prev.Last+1 == d.First && prev.Count == d.Count && (r.Exact || prev.Last-prev.First+1 < r.RangeRecords) {
			prev.Last = d.Last
			return dst
		}
	}
	return append(dst, d)
}

// suspectFrom returns the number of failed deliveries after which a record is suspected of crashing its consumers. As
// in Kafka, that is half of the delivery limit and at least two.
func (w *Window) suspectFrom() int16 { return max(2, (w.Limits.DeliveryLimit+1)/2) }

// limitSuspects returns how many of the first n records of r req may acquire. Suspects are not mixed with other
// records, their number halves with each delivery, and the last delivery is of one record alone. So a record that
// crashes its consumers does not make its neighbors reach the delivery limit.
func (w *Window) limitSuspects(req *Request, r run, n int64) int64 {
	switch {
	case req.suspects.window != nil:
	case req.Records > 0:
		req.closed = true
		return 0
	case r.deliveries < w.Limits.DeliveryLimit-1:
		usual := req.MaxRecords // the size of a response without suspects
		if !req.Exact {
			usual = max(usual, n)
		}
		req.suspects = suspects{w, r.deliveries, max(1, min(w.countAlike(r)/2, usual>>(r.deliveries-w.suspectFrom()+1)))}
	case w.holdsSuspect(req.Owner): // clients fetch ahead, so this record would be lost in the same crash
		req.Withheld = true
		return 0
	default:
		req.suspects = suspects{w, r.deliveries, 1}
	}
	n = min(n, req.suspects.left)
	req.suspects.left -= n
	req.closed = req.suspects.left == 0
	return n
}

// countAlike counts the records from r on that have its status, up to the first unfinished record that has another.
func (w *Window) countAlike(r run) (n int64) {
	for _, next := range w.runs[w.search(r.first):] {
		if next.status != r.status {
			break
		}
		n += next.last - max(next.first, r.first) + 1
	}
	return n
}

func (w *Window) holdsSuspect(owner Owner) bool {
	return slices.ContainsFunc(w.runs, func(r run) bool { return r.owner == owner && r.deliveries > w.suspectFrom() })
}
