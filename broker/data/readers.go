package data

import (
	"sync"
	"time"
)

// readers finish fetches whose look-ups need the disk, so that event loops do not
// wait for it. The queue takes what a loop hands over without blocking; past its
// length a fetch gets a goroutine of its own rather than stopping a loop.
type readers struct {
	queue chan *fetchOp
	done  sync.WaitGroup
}

const (
	// filesAgain is how long after files were wanting for all that a fetch asks for it looks again.
	filesAgain = 5 * time.Millisecond

	readerCount = 8
	readerQueue = 4096
)

func (x *readers) start() {
	x.queue = make(chan *fetchOp, readerQueue)
	for range readerCount {
		x.done.Go(func() {
			for op := range x.queue {
				op.readCold()
			}
		})
	}
}

func (x *readers) stop() {
	close(x.queue)
	x.done.Wait()
}

func (x *readers) submit(op *fetchOp) {
	select {
	case x.queue <- op:
	default:
		go op.readCold()
	}
}

// readCold repeats the look with leave to wait for the disk. If what it finds is too little to answer, the fetch goes back
// to its connection's loop and waits there for more; once, since what it looks for may never stay in memory.
func (op *fetchOp) readCold() {
	_ = op.collect(true) // never ErrWouldBlock when it may block
	if op.wanting && !op.satisfied() && time.Now().Before(op.deadline) {
		op.release()
		time.AfterFunc(filesAgain, op.readCold) // others in the queue may have theirs open
		return
	}
	if op.satisfied() || op.returned && op.bytes > 0 || !time.Now().Before(op.deadline) {
		op.finish()
		return
	}
	op.release()
	op.returned = true
	op.r.Conn.Post(fetchReturn{op})
}

// fetchReturn is a fetch on its way back from a reader.
type fetchReturn struct{ op *fetchOp }

// Run is called on the connection's loop.
func (t fetchReturn) Run() {
	if t.op.r.Conn.Closed() || !t.op.park() {
		t.op.deadline = time.Time{} // whatever there is goes out
		t.op.step(false)
	}
}
