package leader

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/feature/mirror/link"
	"millrace/broker/feature/mirror/source"
	"millrace/broker/meta"
	"millrace/net/wait"
	"millrace/segment"
	"millrace/segment/batch"
)

const (
	// fetchWait is how long the source may hold a fetch. A partition that joins the lane waits as long.
	fetchWait = 500 * time.Millisecond
	// idlePause follows a fetch that has brought nothing although it has not waited, so that no source can make a lane spin.
	idlePause = 20 * time.Millisecond
	// maxSourceThrottle bounds the pause that the source's quotas ask for.
	maxSourceThrottle = 10 * time.Second
	// minFetchBytes is the size of a fetch under a low throttle.
	minFetchBytes = 16 << 10
)

// lane copies some partitions from one broker of the source.
type lane struct {
	mirror   *mirror
	source   *source.Cluster
	broker   int32
	ctx      context.Context
	stop     context.CancelFunc
	assigned atomic.Pointer[[]assignment]
	woken    chan struct{}

	// Owned by the lane's goroutine.
	adopted *[]assignment
	entries []*entry
	conn    *source.Conn
	session session
	fetched source.Fetched
}

// entry is a partition of a lane.
type entry struct {
	assignment
	verified bool // on this connection and in this epoch of the source
	// compareAt has the offsets at which the next fetches must confirm the verification, until one of them is conclusive.
	compareAt []int64
	// outOfRange is set if the last fetch was refused although the partition had been verified.
	outOfRange bool
	failures   int
	failedAt   int64 // the log end offset at the last of those
	retryAt    time.Time

	offset  int64       // of the current fetch
	seen    observation // from the last response that had the partition; end is -1 if there is none in this session
	records []byte      // of the current response, that have not been appended yet
	// deleteRetentionMs is the source's config as read after the current response, or 0.
	deleteRetentionMs int64
}

func (l *lane) run() {
	defer l.disconnect()
	for failures := 0; l.ctx.Err() == nil; {
		l.mirror.awaitThrottle(l.ctx)
		ready, next := l.ready(time.Now())
		if len(ready) == 0 {
			select {
			case <-l.woken:
			case <-time.After(next):
			case <-l.ctx.Done():
			}
			continue
		}
		pause, err := l.round(ready, next)
		if err == nil {
			failures = 0
		} else if l.ctx.Err() == nil {
			l.disconnect()
			for _, e := range ready {
				e.term.fail(err)
			}
			wait.Wake(l.mirror.reroute)
			failures, pause = failures+1, retryBackoff.Delay(failures)
		}
		if pause > 0 {
			wait.Sleep(l.ctx.Done(), pause)
		}
	}
}

func (l *lane) disconnect() {
	if l.conn != nil {
		l.conn.Close()
	}
	l.conn, l.session = nil, session{}
	for _, e := range l.entries {
		e.verified = false
	}
}

// ready returns the partitions to fetch now, and the time until another one may be due.
func (l *lane) ready(now time.Time) (ready []*entry, next time.Duration) {
	l.adopt()
	next = fetchWait
	for _, e := range l.entries {
		switch left := e.retryAt.Sub(now); {
		case !e.term.is(copying):
			e.verified, e.outOfRange = false, false
		case left > 0:
			next = min(next, left)
		default:
			ready = append(ready, e)
		}
	}
	return ready, next
}

// adopt follows the router.
func (l *lane) adopt() {
	assigned := l.assigned.Load()
	if assigned == l.adopted {
		return
	}
	old := make(map[assignment]*entry, len(l.entries))
	for _, e := range l.entries {
		old[e.assignment] = e
	}
	l.adopted, l.entries = assigned, make([]*entry, len(*assigned))
	for i, a := range *assigned {
		l.entries[i] = old[a]
		if l.entries[i] == nil {
			l.entries[i] = &entry{assignment: a}
		}
	}
}

// round verifies and fetches once. An error concerns the connection.
func (l *lane) round(ready []*entry, maxWait time.Duration) (pause time.Duration, err error) {
	if l.conn == nil {
		if l.conn, err = l.source.Dial(l.ctx, l.broker); err != nil {
			return 0, err
		}
	}
	if err := l.verify(ready); err != nil {
		return 0, err
	}
	im, all := l.mirror.service.opts.Image(), len(ready)
	ready = slices.DeleteFunc(slices.Clone(ready), func(e *entry) bool { return !e.verified })
	if len(ready) == 0 {
		return idlePause, nil
	}
	if len(ready) < all {
		maxWait = min(maxWait, minRouteInterval)
	}
	for _, e := range ready {
		e.offset = e.term.position(im)
		if len(e.compareAt) > 0 {
			e.offset = e.compareAt[0]
		}
	}
	maxBytes := l.source.FetchBytes()
	if perSecond := l.mirror.throttleBytes.Load(); perSecond > 0 {
		maxBytes = int(min(max(perSecond/16, minFetchBytes), int64(maxBytes)))
	}
	req, began := l.session.request(l.conn, ready, maxBytes, max(maxWait, idlePause)), time.Now()
	latestMs := l.mirror.service.opts.NowMs() + int64(req.MaxWaitMillis) // a response may be read long after it was written
	var failure error
	err = l.conn.Fetch(l.ctx, req, len(ready), &l.fetched, func() {
		if failure = l.session.answered(&l.fetched); failure != nil {
			return
		}
		var advanced bool
		advanced, failure = l.receive(ready, min(l.mirror.service.opts.NowMs(), latestMs))
		if !advanced && time.Since(began) < idlePause {
			pause = idlePause
		}
	})
	if failure == errSessionLost {
		return idlePause, err
	}
	throttled := min(time.Duration(l.fetched.ThrottleMs)*time.Millisecond, maxSourceThrottle)
	return max(pause, throttled), errors.Join(err, failure)
}

// receive handles a response that describes the source at the given time, and reports whether it has moved a partition forward. An
// error concerns the connection.
func (l *lane) receive(asked []*entry, atMs int64) (advanced bool, _ error) {
	var pending []*entry
	bytes := 0
	for i := range l.fetched.Partitions {
		p := &l.fetched.Partitions[i]
		bytes += len(p.Records)
		switch e := l.session.find(p); {
		case e == nil || e.records != nil || !e.verified:
		case p.ErrorCode != 0:
			l.refused(e, p.ErrorCode)
		case p.LogStart < 0 || p.LogStart > p.HighWatermark || p.HighWatermark > source.MaxOffset:
			l.fail(e, source.ErrMalformed)
		case p.LogStart > e.offset: // deleted while the fetch was being served
			l.refused(e, kerr.OffsetOutOfRange.Code)
		default:
			e.seen, e.records, e.outOfRange = observation{start: p.LogStart, end: p.HighWatermark}, p.Records, false
			if e.records == nil {
				e.records = []byte{}
			}
			pending = append(pending, e)
		}
	}
	l.mirror.charge(bytes)
	im := l.mirror.service.opts.Image()
	for _, e := range asked {
		if e.seen.end >= 0 {
			e.term.hear(im, observation{e.seen.start, e.seen.end, atMs})
		}
	}
	err := l.appendAll(pending)
	for _, e := range pending {
		advanced, e.records, e.deleteRetentionMs = advanced || e.term.replica.LogEndOffset() > e.offset, nil, 0
	}
	if err != nil {
		return advanced, err
	}
	// A response in a session leaves out the partitions that have not changed.
	for _, e := range asked {
		// No limit has kept the source from sending the batch. But one that has more records than the log may have waited for its
		// remote store.
		if e.seen.end >= 0 && e.seen.end <= e.term.replica.LogEndOffset() && bytes == 0 && l.fetched.ThrottleMs == 0 {
			e.compareAt = nil
		}
		if e.seen.end >= 0 && len(e.compareAt) == 0 {
			e.term.see(observation{e.seen.start, e.seen.end, atMs})
		}
		if e.verified && e.seen.end >= 0 && e.recovered(im) {
			e.failures = 0
			e.term.fail(nil)
		}
	}
	return advanced, nil
}

// refused handles a partition's error code in a Fetch response.
func (l *lane) refused(e *entry, code int16) {
	e.seen.end = -1
	if code == kerr.OffsetOutOfRange.Code && !e.outOfRange {
		e.verified, e.outOfRange = false, true
		return
	}
	err := describeSource(source.CodeError(code))
	if code == kerr.OffsetOutOfRange.Code {
		e.outOfRange = false
		err = errors.New("the source refuses the next offset as out of range; it may have lost records that were copied")
	}
	l.fail(e, err)
	wait.Wake(l.mirror.reroute)
}

// fail takes a partition out of the fetches for a while.
func (l *lane) fail(e *entry, err error) {
	if err != errTermEnded {
		e.term.fail(describeLocal(err))
	}
	e.verified, e.retryAt = false, time.Now().Add(retryBackoff.Delay(e.failures))
	e.failures, e.failedAt = e.failures+1, e.term.replica.LogEndOffset()
}

// recovered reports whether the partition's own failures have ended. A good response does not show that, because it may have only
// the batches that were to be compared.
func (e *entry) recovered(im *meta.Image) bool {
	return e.failures == 0 || e.term.replica.LogEndOffset() != e.failedAt || e.term.position(im) >= e.seen.end
}

// appendAll appends the records of the entries. Those that must first store their state, or read a config, do so together. An error
// concerns the connection.
func (l *lane) appendAll(pending []*entry) error {
	for len(pending) > 0 {
		var changes stateChanges
		var unread []*entry
		for _, e := range pending {
			if next, err := e.appendRecords(); err == errRetentionUnread {
				unread = append(unread, e)
			} else {
				l.collect(&changes, e, next, err)
			}
		}
		stored := l.store(changes)
		read, err := l.readDeleteRetention(unread)
		if err != nil {
			return err
		}
		pending = append(stored, read...)
	}
	return nil
}

// appendRecords appends as much of e.records as it can. It returns the state that must be stored before it can go on, or nil.
func (e *entry) appendRecords() (*link.Partition, error) {
	t := e.term
	t.writing.Lock()
	defer t.writing.Unlock()
	for {
		v, err := t.view()
		if err != nil {
			return nil, err
		}
		if done, err := e.compare(v); err != nil {
			return &v.state, err
		} else if !done {
			return nil, nil
		}
		if v.retentionRead = e.deleteRetentionMs > 0; v.retentionRead {
			v.state.DeleteRetentionMs = min(v.state.DeleteRetentionMs, e.deleteRetentionMs)
		}
		s, err := v.examine(e.records, e.seen.end)
		switch {
		case err != nil:
			return &v.state, err
		case s.state.CompleteMs != v.state.CompleteMs || s.state.UnobservedMs != v.state.UnobservedMs || !slices.Equal(s.state.Epochs, v.state.Epochs):
			return &s.state, nil
		case len(s.batches) == 0 && v.end < v.state.First && e.seen.end == v.state.First:
			s = padding(v)
		case len(s.batches) == 0:
			return nil, nil
		}
		if err := t.append(v, s); err != nil {
			return &v.state, err
		}
		if len(s.rest) == 0 {
			return nil, nil
		}
		e.records = s.rest
	}
}

// compare checks that the fetched batches below the log end offset equal the log's, if e.compareAt asks for that. It returns false
// if the result is not conclusive, and the next fetch must start at a lower offset.
func (e *entry) compare(v view) (done bool, err error) {
	if len(e.compareAt) == 0 {
		return true, nil
	}
	rest, conclusive, hasBatch := e.records, false, false
	for err == nil {
		theirs, n, malformed := batch.Next(rest)
		hasBatch = hasBatch || malformed == nil
		if malformed != nil || theirs.BaseOffset() >= v.end {
			break
		}
		at := min(max(e.compareAt[0], theirs.BaseOffset()), v.end-1)
		err = e.term.replica.Batches(segment.BatchOptions{Offset: at, UpTo: at + 1, MaxBytes: 1}, func(ours batch.Batch) error {
			known, err := checkSame(ours, theirs)
			conclusive = conclusive || known
			return err
		})
		rest = rest[n:]
	}
	if !hasBatch { // nothing can be appended either, and the next fetch asks again
		return true, nil
	}
	switch {
	case err != nil:
	case conclusive:
		e.compareAt = nil
	default:
		e.compareAt = e.compareAt[1:]
	}
	return len(e.compareAt) == 0, err
}

// stateChanges are the updates that the partitions of a lane wait for.
type stateChanges struct {
	entries []*entry
	updates []link.PartitionUpdate
}

// collect takes the result of a step. A stop must come with the state that it was derived from.
func (l *lane) collect(c *stateChanges, e *entry, next *link.Partition, err error) {
	if reason, stopped := err.(stop); stopped {
		next.Stop, err = string(reason), nil
	}
	if err != nil {
		l.fail(e, err)
	} else if next != nil {
		c.entries, c.updates = append(c.entries, e), append(c.updates, e.term.update(*next))
	}
}

// store returns the entries that can go on in their new state.
func (l *lane) store(c stateChanges) (stored []*entry) {
	err := l.mirror.updates.Commit(l.ctx, c.updates...)
	im := l.mirror.service.opts.Image()
	for i, e := range c.entries {
		switch sent, now := c.updates[i].State, e.term.state(im); {
		case err != nil:
			l.fail(e, err)
		case now.Version == sent.Version:
			l.fail(e, errOutdated)
		case now.Stop != "":
			e.verified = false
			l.mirror.logger.Error("stopped copying a partition", "partition", e.term.replica.String(), "reason", now.Stop)
		default:
			stored = append(stored, e)
		}
	}
	return stored
}
