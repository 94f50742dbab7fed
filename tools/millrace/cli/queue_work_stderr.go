package cli

import (
	"io"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"millrace/net/wait"
	"millrace/tools/client/queues"
)

// errorOutputGrace is how long a job waits for the end of the error output after its command has exited. A process that the
// command has left behind may keep the pipe open.
const errorOutputGrace = 250 * time.Millisecond

// errorOutput passes on the standard error of one command, and keeps its end. It does not use the pipe of exec.Cmd, whose Wait
// cannot abandon a write that is blocked, and closes the pipe on the processes that are left behind.
type errorOutput struct {
	to      io.Writer
	ended   chan struct{} // closed when all processes have closed the pipe, and everything is passed on
	writing atomic.Bool

	mu   sync.Mutex
	tail []byte // the last queues.MaxReasonBytes
}

// open returns the file for the command's standard error. The caller must close it.
func (e *errorOutput) open() (*os.File, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	e.ended = make(chan struct{})
	go func() {
		defer close(e.ended)
		defer r.Close()
		_, _ = io.Copy(e, r) // an error ends the output
	}()
	return w, nil
}

// Write never fails, because queueWorker.checkOutput reports an output that is closed.
func (e *errorOutput) Write(b []byte) (int, error) {
	e.writing.Store(true)
	defer e.writing.Store(false)
	e.mu.Lock()
	e.tail = append(e.tail, b...)
	e.tail = e.tail[max(len(e.tail)-queues.MaxReasonBytes, 0):]
	e.mu.Unlock()
	_, _ = e.to.Write(b)
	return len(b), nil
}

// awaitEnd waits for errorOutputGrace, and longer while the reader of the worker's standard error is slow.
func (e *errorOutput) awaitEnd() error {
	for waiting := true; waiting; {
		waiting = wait.Sleep(e.ended, errorOutputGrace) && e.writing.Load()
	}
	return nil
}

// reason returns the exit status, and as much of the end of the output as a reason can hold.
func (e *errorOutput) reason(state *os.ProcessState) queues.Reason {
	e.mu.Lock()
	defer e.mu.Unlock()
	output := strings.TrimSpace(strings.ToValidUTF8(string(e.tail), "?"))
	if output == "" {
		return queues.Reason(state.String())
	}
	status := state.String() + ": "
	excess := max(len(status)+len(output)-queues.MaxReasonBytes, 0)
	return queues.Reason(status + strings.ToValidUTF8(output[excess:], "")) // the cut may divide a character
}
