package iosched

import (
	"sync"
	"sync/atomic"
	"time"

	"millrace/net/wait"
)

// commitWindow is how long after a commit further commits are expected.
const commitWindow = time.Second

// Scheduler schedules the background work of one disk, so that it delays commits as little as possible. A commit is the write and
// flush for which a producer waits. Background work, such as compaction, is cut into small pieces, each of which waits in a Queue.
//
// The zero value is ready to use. A Scheduler has no goroutine, and needs no closing.
type Scheduler struct {
	commitInFlight atomic.Bool // a commit has started since the last one ended
	lastCommitEnd  wait.Moment // when commitInFlight was last cleared
}

// Queue holds the waiting pieces of one kind of background work. It needs no closing.
type Queue struct {
	scheduler *Scheduler
	// turn is a lock: a channel of capacity 1. The piece that is next holds it until that piece starts. The other pieces
	// get it in the order of their arrival, which a mutex does not promise.
	turn chan struct{}
	// pieceEnded wakes the holder of turn when a running piece ends. Its capacity is 1.
	pieceEnded chan struct{}

	mu    sync.Mutex
	state queueState // decides when the next piece starts; see "The rule" in doc.go
}

// NewQueue returns a queue for one more kind of work.
func (s *Scheduler) NewQueue() *Queue {
	return &Queue{scheduler: s, turn: make(chan struct{}, 1), pieceEnded: make(chan struct{}, 1)}
}

// CommitStarted records that a commit waits for the disk. It is called for each log in each commit, so it writes the
// shared flag only if the flag changes.
func (s *Scheduler) CommitStarted() {
	if !s.commitInFlight.Load() {
		s.commitInFlight.Store(true)
	}
}

// CommitEnded records that a commit is on disk. The calls need not match those of CommitStarted.
func (s *Scheduler) CommitEnded() {
	if s.commitInFlight.Load() {
		s.lastCommitEnd.Mark()
		s.commitInFlight.Store(false)
	}
}

// ExpectsCommits reports whether a commit is waiting for the disk, or has ended within commitWindow. Callers should then
// read no more than they need, because reading more would delay the next commit.
func (q *Queue) ExpectsCommits() bool {
	return q.scheduler.commitInFlight.Load() || q.scheduler.lastCommitEnd.Age() <= commitWindow
}

// Do waits until a piece of work may use the disk, and then calls piece. The piece should read, write or free at most about
// 2 MiB, and must not call Do. Each earlier piece in the queue delays it by at most maxWait, even on a disk that hangs.
func (q *Queue) Do(piece func()) {
	number := q.awaitTurn()
	defer q.endPiece(number)
	piece()
}

// awaitTurn waits until a piece may start, records the start, and returns the piece's sequence number for endPiece.
func (q *Queue) awaitTurn() (number uint64) {
	q.turn <- struct{}{}
	defer func() { <-q.turn }()
	for {
		number, delay := q.tryStart()
		if delay == 0 {
			return number
		}
		select {
		case <-q.pieceEnded:
		case <-time.After(delay):
		}
	}
}

// tryStart records the start of a piece and returns its sequence number. If the piece may not start yet, tryStart instead
// returns a positive delay, after which to try again.
func (q *Queue) tryStart() (number uint64, delay time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	now := time.Now()
	if delay := q.state.delay(now, q.ExpectsCommits()); delay > 0 {
		return 0, delay
	}
	return q.state.start(now), 0
}

// endPiece records that the piece with this sequence number has ended, and wakes the next piece.
func (q *Queue) endPiece(number uint64) {
	q.mu.Lock()
	q.state.end(number, time.Now())
	q.mu.Unlock()
	wait.Wake(q.pieceEnded)
}
