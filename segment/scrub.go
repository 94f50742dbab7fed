package segment

import (
	"context"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"millrace/net/wait"
)

// A disk can lose or change data without anyone noticing until it is read, when the other replicas may be gone too. The
// scrubber therefore periodically rereads the sealed segments, which are no longer written, and checks the CRC of each batch.
// It reads at a bounded rate, and uses direct I/O where possible, to keep the page cache for clients. An unreadable sector
// counts as corruption. Suspect segments, in which a read has found corruption, are scrubbed on request and ahead of the others.
//
// As in recovery, corrupt bytes become a badRange of their segment: reads stop before the range, an offset inside it
// returns ErrCorrupt, and the batches after it are served. The ranges are kept in memory only, so the scrubber also leaves a
// marker file beside the segment (corruptMarkerSuffix). After a restart, the first read of a marked segment requests a scrub,
// which finds the ranges again.

const (
	defaultScrubInterval = 7 * 24 * time.Hour
	// firstPassDelay is the time from startup to the first pass, unless the interval is shorter.
	firstPassDelay = time.Minute
	// suspectBytesPerSecond is the rate for scrubbing suspect segments if periodic passes are off.
	suspectBytesPerSecond = 16 << 20
	// The scrubber checks sealWaitTries times, sealWaitInterval apart, whether a suspect segment has been sealed.
	sealWaitTries    = 100
	sealWaitInterval = 50 * time.Millisecond
	// scrubRetryDelay is how long after a failed scrub a read may request another one.
	scrubRetryDelay = 5 * time.Second
)

// scrubber is the goroutine of a log dir that verifies sealed segments.
type scrubber struct {
	dir            *Dir
	bytesPerSecond int64
	throttle       wait.Throttle
	periodic       bool            // scrub all segments periodically, not only suspect ones
	interval       time.Duration   // between the starts of two periodic passes
	ctx            context.Context // done when the log dir is closing
	cancel         context.CancelFunc
	wake           chan struct{} // capacity 1: there are suspects
	done           chan struct{} // closed when the goroutine has ended

	mu       sync.Mutex
	suspects []suspect // the requested scrubs, oldest first; guarded by mu
}

// suspect is a segment in which a read found corruption.
type suspect struct {
	log *Log
	seg *segment
}

func startScrubber(d *Dir) *scrubber {
	s := &scrubber{
		dir: d, bytesPerSecond: d.opts.ScrubBytesPerSecond,
		periodic: d.opts.ScrubBytesPerSecond > 0, interval: d.opts.ScrubInterval,
		wake: make(chan struct{}, 1), done: make(chan struct{}),
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	if s.interval <= 0 {
		s.interval = defaultScrubInterval
	}
	if !s.periodic {
		s.bytesPerSecond = suspectBytesPerSecond
	}
	go s.run()
	return s
}

func (s *scrubber) close() {
	s.cancel()
	<-s.done
}

// requestScrub requests a scrub of a suspect segment. It does not block, and may be called under any lock.
func (s *scrubber) requestScrub(l *Log, seg *segment) {
	s.mu.Lock()
	if x := (suspect{l, seg}); !slices.Contains(s.suspects, x) {
		s.suspects = append(s.suspects, x)
	}
	s.mu.Unlock()
	wait.Wake(s.wake)
}

func (s *scrubber) run() {
	defer close(s.done)
	nextPass := time.NewTimer(min(firstPassDelay, s.interval))
	defer nextPass.Stop()
	if !s.periodic {
		nextPass.Stop() // only requested scrubs run
	}
	for {
		select {
		case <-s.ctx.Done():
			return
		case <-s.wake:
			s.scrubSuspects()
		case begun := <-nextPass.C:
			if !s.pass() {
				return
			}
			nextPass.Reset(max(s.interval-time.Since(begun), 0))
		}
	}
}

// pass scrubs all sealed segments once, and returns false if the log dir is closing. It visits the logs in random
// order, so that a node that restarts often still covers all of them eventually.
func (s *scrubber) pass() bool {
	logs := s.dir.Logs()
	rand.Shuffle(len(logs), func(i, j int) { logs[i], logs[j] = logs[j], logs[i] })
	for _, l := range logs {
		for _, seg := range l.sealedSegments() {
			s.scrubSuspects() // requested scrubs do not wait for the pass to end
			if !s.scrub(l, seg) {
				return false
			}
		}
	}
	s.dir.stats.ScrubPasses.Add(1)
	s.dir.stats.ScrubPassEndMs.Store(time.Now().UnixMilli())
	return true
}

// scrubSuspects scrubs the segments for which that has been requested so far. Later requests wait for the next call, so
// that segments whose scrubs keep failing cannot hold up the periodic pass for ever.
func (s *scrubber) scrubSuspects() {
	s.mu.Lock()
	suspects := s.suspects
	s.suspects = nil
	s.mu.Unlock()
	for _, x := range suspects {
		if !s.awaitSealed(x) || !s.scrub(x.log, x.seg) {
			return
		}
	}
}

// awaitSealed waits until a suspect segment is sealed, because only sealed segments are scrubbed. It rolls an active
// segment: a quiet log might not roll by itself, and clients could then never read past the corruption. It gives up after
// sealWaitTries, and scrub then skips the segment. The result is false only if the log dir is closing.
func (s *scrubber) awaitSealed(x suspect) bool {
	for range sealWaitTries {
		if doneWaiting := x.log.rollIfActive(x.seg); doneWaiting {
			return true
		}
		if !wait.Sleep(s.ctx.Done(), sealWaitInterval) {
			return false
		}
	}
	return true
}

// scrub verifies one segment, and makes its corrupt ranges known to readers. It returns false if the log dir is closing.
// A failed scrub still returns true, so that the caller goes on to the next segment.
//
// scrub does not retry. After a failure it calls allowScrubRetry, so that a later read can request another scrub. The next
// periodic pass, if passes are on, also visits the segment again.
func (s *scrubber) scrub(l *Log, seg *segment) bool {
	// If the file cannot be opened, checkFile sets seg.openFailure. The whole segment then counts as one corrupt range,
	// and there is nothing to read.
	l.integrity.checkFile(seg)
	if seg.openFailure.Load() != nil {
		seg.allowScrubRetry()
		return s.ctx.Err() == nil
	}
	// The check calls s.pace as it reads, which stops it if the log dir is closing.
	check := &segmentScrub{log: l, seg: seg}
	opened, err := check.open(s.pace)
	if err != nil {
		s.dir.log.Error("failed to open segment for scrubbing", "file", seg.path+logSuffix, "err", err)
	}
	if !opened {
		seg.allowScrubRetry()
		if err != nil {
			return true
		}
		// The segment is gone, or is unsealed because a full disk kept it from rolling.
		return s.ctx.Err() == nil
	}
	defer check.Scanner.Close()

	// Read the segment. A read error is logged only if the segment was not truncated or removed meanwhile.
	err = check.Run()
	s.dir.stats.ScrubbedBytes.Add(check.ReadBytes)
	if check.Stopped { // pace has seen that the log dir is closing
		return false
	}
	if err != nil && l.hasSealedSegment(seg, check.size) {
		s.dir.log.Error("failed to read segment to its end while scrubbing", "file", seg.path+logSuffix, "err", err)
	}
	s.recordFindings(check, err)
	return true
}

// recordFindings makes the corrupt ranges that check has found known to readers. readErr is the result of check.Run. A
// suspect segment stays suspect unless the scrub was complete: it has read the whole segment, which has not changed meanwhile.
func (s *scrubber) recordFindings(check *segmentScrub, readErr error) {
	l, seg := check.log, check.seg
	if len(check.Found) > 0 {
		if !s.dir.diskReadable() {
			seg.allowScrubRetry()
			return // the fault is not in this segment: the whole disk is unreadable, which the next write reports
		}
		seg.writeCorruptMarker(l.dir.disk)
	}
	// The read that made the segment suspect may have seen corruption that is only in the page cache, which the scrub
	// bypasses. Drop the cached pages, so that later reads get the bytes that were just verified.
	if seg.suspect.Load() {
		_ = unix.Fadvise(check.Scanner.Fd(), 0, 0, unix.FADV_DONTNEED)
	}
	published := l.markCorrupt(seg, check.size, check.Found) // false if the segment has changed during the scrub
	if readErr != nil || !published {
		seg.allowScrubRetry()
		return
	}
	// All corrupt ranges are known now, so clear seg.suspect. A segment that was suspect and has no corrupt range needs no
	// marker file either.
	wasSuspect := seg.suspect.Swap(false)
	if wasSuspect && len(seg.badRanges()) == 0 {
		seg.removeCorruptMarker(l.dir.disk)
	}
}

// allowScrubRetry lets reads request another scrub of the segment after scrubRetryDelay. It clears the two flags that
// suppress repeated requests.
func (s *segment) allowScrubRetry() {
	time.AfterFunc(scrubRetryDelay, func() {
		s.corruptionLogged.Store(false) // for reads that hit a corrupt range
		s.scrubRequested.Store(false)   // for reads of a suspect segment
	})
}

// diskReadable reports whether the disk can be read at all. It reads meta.properties, bypassing the page cache.
func (d *Dir) diskReadable() bool {
	scan, err := d.scanPath(filepath.Join(d.opts.Path, metaFile))
	if err != nil {
		return false
	}
	defer scan.Close()
	_ = unix.Fadvise(scan.Fd(), 0, 0, unix.FADV_DONTNEED)
	b, err := scan.Bytes(0, 1)
	return err == nil && len(b) == 1 && d.offline() == nil
}

// pace accounts for n bytes that were read, and waits until more may be read. It returns false if the log dir is
// closing.
func (s *scrubber) pace(n int64) bool {
	return s.throttle.Take(s.ctx, int(n), func() float64 { return float64(s.bytesPerSecond) }) == nil
}
