package uring

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// MaxIovecs is the most iovecs an Op may have (the kernel's limit).
const MaxIovecs = 1024

// Op is one write to a file.
type Op struct {
	Fd  int
	Off int64 // byte position in the file; the engine advances it when it continues a short write
	// Iov is the data to write. The engine may modify it when it continues a short write.
	Iov []unix.Iovec
	// Bytes is the sum of the lengths in Iov.
	Bytes int
	// Durable requests RWF_DSYNC: the bytes are on disk when the operation completes.
	Durable bool
	// Owner is for the caller's use. The engine ignores it.
	Owner any

	// Err is the result, valid when Wait has returned the Op.
	Err error

	writtenBytes int   // bytes written so far, of Bytes
	slot         int32 // index in the io_uring engine's table of operations in flight
}

// Engine executes operations. The package comment says which goroutine may call each method.
type Engine interface {
	// Name is "ring" or "pwritev2".
	Name() string
	// Start is called once by the goroutine that will own the engine.
	Start() error
	// Queue adds an operation. At most Depth operations may be in flight.
	Queue(op *Op)
	// Depth returns the maximum number of operations in flight.
	Depth() int
	// Submit hands the queued operations to the kernel. That takes CPU time, but does not wait for the disk. Calling it
	// is optional, because Wait submits too. If Submit fails, the next Wait reports the error.
	Submit()
	// Wait submits the queued operations and blocks until one completes or Wake is called. It appends the completed
	// operations to done. After an error the engine is unusable, and the outcome of the operations in flight is
	// unknown.
	Wait(done []*Op) ([]*Op, error)
	// Wake makes the current or the next Wait return. Any goroutine may call it. After Close it does nothing.
	Wake()
	// Close frees the engine. No operation may be in flight.
	Close()
}

// UsesRing reports whether New returns the io_uring engine for kind. That engine needs no thread per operation.
func UsesRing(kind string) bool {
	switch kind {
	case "ring":
		return true
	case "pwritev2":
		return false
	}
	return Probe() == nil // "auto"
}

// New returns an engine of the given kind ("auto", "ring" or "pwritev2") and the reason for the choice. "auto" probes
// io_uring and falls back to pwritev2. depth is the most operations that may be in flight. The engine is not started.
//
// lockFd is the descriptor of the log dir's lock file, or 0 for none. io_uring writes continue after the process is killed, and
// a new process must not lock the log dir while they are in flight. The io_uring engine therefore has the kernel keep the
// lock file open until they have all completed.
func New(kind string, depth, lockFd int) (e Engine, why string, err error) {
	switch kind {
	case "pwritev2":
		return newPwrite(depth), "configured", nil
	case "ring":
		if err := Probe(); err != nil {
			return nil, "", fmt.Errorf("I/O engine ring: %w", err)
		}
		e, err = newRing(depth, lockFd)
		return e, "configured", err
	case "auto", "":
		if err := Probe(); err != nil {
			return newPwrite(depth), err.Error(), nil
		}
		e, err = newRing(depth, lockFd)
		return e, "probe passed", err
	}
	return nil, "", fmt.Errorf("unknown I/O engine %q (auto, ring, pwritev2)", kind)
}

// shortWriteAlign is the alignment at which a short write is continued, as O_DIRECT requires.
const shortWriteAlign = 4096

// advance records that n more bytes were written, and trims the iovecs to the remainder, starting at an aligned
// position. It reports whether the operation is finished. A write that makes no progress fails instead of being retried
// forever.
func (op *Op) advance(n int) (finished bool) {
	if op.writtenBytes+n >= op.Bytes {
		op.writtenBytes = op.Bytes
		return true
	}
	// The write was short. Count only the bytes up to the last aligned position; the bytes after it are written again.
	aligned := (op.Off + int64(n)) &^ (shortWriteAlign - 1)
	n = int(aligned - op.Off)
	if n <= 0 {
		op.Err = fmt.Errorf("write of %d bytes at %d: %w", op.Bytes-op.writtenBytes, op.Off, unix.EIO)
		return true
	}
	op.writtenBytes += n
	op.Off += int64(n)
	// Remove the first n bytes from the iovecs.
	for n > 0 {
		v := &op.Iov[0]
		if uint64(n) < v.Len {
			v.Base = addBase(v.Base, n)
			v.Len -= uint64(n)
			break
		}
		n -= int(v.Len)
		op.Iov = op.Iov[1:]
	}
	return false
}
