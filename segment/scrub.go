package segment

import (
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"millrace/segment/vfs"
)

// A disk may lose or change what it has stored, and nobody notices until it is read, or the copy that could have replaced
// it is gone as well. So sealed segments are read again now and then, at a bounded rate, and each batch is held against
// its CRC. Reading is direct where the file system can, so that the page cache keeps what clients want. A sector that the
// disk cannot read any more is damage as well.
//
// A damaged piece becomes a badRange of its segment, as in recovery: reads end before it, an offset in it answers
// ErrCorrupt, and what is behind it is served. Nothing is changed on the disk but for a mark, which has the segment scrubbed when it is read
// after the next start (scrub_marker.go). Without one the next pass finds the ranges again, or a look-up that meets them, or a response that
// cannot be sent to its end.

const (
	defaultScrubInterval = 7 * 24 * time.Hour
	// scrubDelay is how long after the start of the process the first pass begins, unless the interval is shorter.
	scrubDelay = time.Minute
	// mostUnreadable is how often a block of a segment may turn out to be unreadable in one reading. With more it is not some
	// sectors that are gone but the disk, and each try may take it seconds.
	mostUnreadable = 1024
	// suspectRate is how fast suspects are read where nothing else is, bytes per second.
	suspectRate = 16 << 20
	// settleTries is how often it is looked whether a suspect has been sealed, settleAgain after which time.
	settleTries = 100
	settleAgain = 50 * time.Millisecond
	// seekAgain is when the next read of damage may have a segment scrubbed that could not be.
	seekAgain = 5 * time.Second
)

// scrubber is the dir's goroutine that reads sealed segments.
type scrubber struct {
	dir            *Dir
	bytesPerSecond int64
	passes         bool // over all segments; else only suspects are read
	interval       time.Duration
	quit           chan struct{}
	wake           chan struct{} // capacity 1: there are suspects
	done           chan struct{}

	due time.Time // when what has been read so far may have been read

	mu       sync.Mutex
	suspects []suspect
}

// suspect is a segment in which a look-up met damage.
type suspect struct {
	log *Log
	seg *segment
}

func startScrubber(d *Dir) *scrubber {
	s := &scrubber{
		dir: d, bytesPerSecond: d.opts.ScrubBytesPerSecond, passes: d.opts.ScrubBytesPerSecond > 0, interval: d.opts.ScrubInterval,
		quit: make(chan struct{}), wake: make(chan struct{}, 1), done: make(chan struct{}),
	}
	if s.interval <= 0 {
		s.interval = defaultScrubInterval
	}
	if !s.passes {
		s.bytesPerSecond = suspectRate
	}
	go s.run()
	return s
}

func (s *scrubber) close() {
	close(s.quit)
	<-s.done
}

// suspect has a segment scrubbed soon. Any goroutine, with any lock held.
func (s *scrubber) suspect(l *Log, seg *segment) {
	s.mu.Lock()
	if x := (suspect{l, seg}); !slices.Contains(s.suspects, x) {
		s.suspects = append(s.suspects, x)
	}
	s.mu.Unlock()
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

func (s *scrubber) run() {
	defer close(s.done)
	next := time.NewTimer(min(scrubDelay, s.interval))
	defer next.Stop()
	if !s.passes {
		next.Stop()
	}
	for {
		select {
		case <-s.quit:
			return
		case <-s.wake:
			s.examine()
		case begun := <-next.C:
			if !s.pass() {
				return
			}
			next.Reset(max(s.interval-time.Since(begun), 0))
		}
	}
}

// pass reads all sealed segments once; false if the dir is being closed. The logs come in random order, so that a node
// that is restarted often gets to all of them in the end.
func (s *scrubber) pass() bool {
	logs := s.dir.all()
	rand.Shuffle(len(logs), func(i, j int) { logs[i], logs[j] = logs[j], logs[i] })
	for _, l := range logs {
		for _, seg := range l.sealedSegments() {
			s.examine()
			if !s.scrub(l, seg) {
				return false
			}
		}
	}
	s.dir.stats.scrubPasses.Add(1)
	s.dir.stats.scrubPassEndMs.Store(time.Now().UnixMilli())
	return true
}

// examine scrubs the suspects.
func (s *scrubber) examine() {
	for {
		s.mu.Lock()
		if len(s.suspects) == 0 {
			s.suspects = nil
			s.mu.Unlock()
			return
		}
		x := s.suspects[0]
		s.suspects = s.suspects[1:]
		s.mu.Unlock()
		if !s.settle(x) || !s.scrub(x.log, x.seg) {
			return
		}
	}
}

// settle waits until a suspect's file does not change any more. The last segment of a log is ended for that: a quiet log would
// keep it, and a client that reads there would get no further. False: the dir is being closed.
func (s *scrubber) settle(x suspect) bool {
	for range settleTries {
		if x.log.endSuspect(x.seg) {
			return true
		}
		if !pause(s.quit, settleAgain) {
			return false
		}
	}
	return true
}

// sealedSegments are the segments whose files do not change any more.
func (l *Log) sealedSegments() (out []*segment) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, seg := range l.segments {
		if seg.sealed() && seg.size > 0 {
			out = append(out, seg)
		}
	}
	return out
}

// scrub reads one segment and publishes what is damaged; false if the dir is being closed.
func (s *scrubber) scrub(l *Log, seg *segment) bool {
	pass, err := l.openScrub(seg, s.wait)
	if err != nil {
		s.dir.log.Error("scrub: segment not readable", "file", seg.path+logSuffix, "err", err)
		seg.seekAgainLater()
		return true
	}
	if pass == nil { // it is gone, or not sealed: on a full disk the last one cannot be ended
		seg.seekAgainLater()
		return !s.closing()
	}
	defer pass.close()
	err = pass.walk()
	s.dir.stats.scrubbedBytes.Add(pass.read)
	if pass.stopped {
		return false
	}
	if err != nil && l.stillSealed(seg, pass.size) {
		s.dir.log.Error("scrub: segment not readable to its end", "file", seg.path+logSuffix, "err", err)
	}
	if len(pass.found) > 0 && !s.dir.answers() {
		seg.seekAgainLater()
		return true // a disk that is gone damages nothing, and says so when it is written next
	}
	if len(pass.found) > 0 {
		l.markDamaged(seg)
	}
	told := l.publishBad(seg, pass.size, pass.found)
	if err == nil && told && seg.suspect.Swap(false) && len(seg.badRanges()) == 0 {
		l.isWhole(seg)
	}
	return true
}

// seekAgainLater lets reads ask for a scrub of the segment again, in a while.
func (s *segment) seekAgainLater() {
	time.AfterFunc(seekAgain, func() {
		s.reported.Store(false)
		s.scrubRequested.Store(false)
	})
}

// answers says that the dir's disk can be read at all: at the beginning of a file that each dir has, past the page cache.
func (d *Dir) answers() bool {
	fd, err := vfs.Open(filepath.Join(d.opts.Path, metaFile), unix.O_RDONLY|d.directFlag)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	_ = unix.Fadvise(fd, 0, 0, unix.FADV_DONTNEED)
	scan, err := newScanner(fd, 1)
	if err != nil {
		return false
	}
	defer scan.Close()
	b, err := scan.Bytes(0, 1)
	return err == nil && len(b) == 1 && d.offline() == nil
}

func (s *scrubber) closing() bool {
	select {
	case <-s.quit:
		return true
	default:
		return false
	}
}

// wait takes n bytes into account that have been read, and returns when more may be: false if the dir is being closed.
func (s *scrubber) wait(n int64) bool {
	now := time.Now()
	if s.due.Before(now) {
		s.due = now
	}
	s.due = s.due.Add(time.Duration(float64(n) / float64(s.bytesPerSecond) * float64(time.Second)))
	d := s.due.Sub(now)
	if d < time.Millisecond {
		return !s.closing()
	}
	return pause(s.quit, d)
}
