package cli

import (
	"errors"
	"io"
	"os"
	"sync"
	"time"

	"millrace/net/wait"
	"millrace/tools/millrace/platform"
)

// outputGrace is how long a worker waits for a write after a signal has asked it to end.
const outputGrace = time.Second

// notef is session.notef with the waiting of awaitOutput.
func (w *queueWorker) notef(format string, args ...any) {
	_ = w.awaitOutput(func() error { // the note is not needed for the worker to go on
		w.s.notef(format, args...)
		return nil
	})
}

// awaitOutput calls write and waits for it, so that no line is lost or overtaken by the output of the next command. After a
// signal it abandons a write that is blocked.
func (w *queueWorker) awaitOutput(write func() error) error {
	var err error
	written := make(chan struct{})
	go func() {
		defer close(written)
		err = write()
	}()
	select {
	case <-written:
	case <-w.signalled:
		if wait.Sleep(written, outputGrace) {
			return nil
		}
	}
	return err
}

// checkOutput makes the worker take no further jobs if its output is closed, and returns the reason. The commands inherit
// that output, so every job would fail.
func (w *queueWorker) checkOutput() (err error) {
	switch {
	case hasLostReader(w.s.out):
		err = errors.New("standard output is closed")
	case hasLostReader(w.s.errOut):
		err = errors.New("standard error is closed")
	default:
		return nil
	}
	w.drain(err)
	return err
}

// hasLostReader reports whether stream is a pipe, a socket or a terminal whose other end is closed.
func hasLostReader(stream io.Writer) bool {
	f, ok := stream.(*os.File)
	return ok && platform.HasLostReader(f)
}

// lockUnlessFile returns a writer that several commands can share. They inherit a file, and write to it themselves.
func lockUnlessFile(w io.Writer, mu *sync.Mutex) io.Writer {
	if _, ok := w.(*os.File); ok {
		return w
	}
	return lockedWriter{w, mu}
}

type lockedWriter struct {
	w  io.Writer
	mu *sync.Mutex
}

func (l lockedWriter) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.w.Write(b)
}
