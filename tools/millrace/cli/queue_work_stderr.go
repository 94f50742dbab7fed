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

// After a command has exited, a process that it has started in another session may keep the pipe open, and may go on writing to it.
const (
	// errorOutputGrace is how long the job then waits for the end of a silent pipe.
	errorOutputGrace = 250 * time.Millisecond
	// maxPendingErrorBytes is how much further output the job waits for. It is more than the command can have left in the pipe.
	maxPendingErrorBytes = 128 << 10
)

// errorOutput passes on the standard error of one command, and keeps the last bytes of that output for the dead letter.
// It makes its own pipe. With the pipe of exec.Cmd, Wait would hang for as long as a write to the worker's standard error is blocked.
type errorOutput struct {
	to      io.Writer
	ended   chan struct{} // closed when all processes have closed the pipe, and everything is passed on
	writing atomic.Bool
	written atomic.Int64 // bytes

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
	e.written.Add(int64(len(b)))
	return len(b), nil
}

// awaitEnd waits for errorOutputGrace, and longer while the reader of the worker's standard error is slow.
func (e *errorOutput) awaitEnd() error {
	enough := e.written.Load() + maxPendingErrorBytes
	for wait.Sleep(e.ended, errorOutputGrace) {
		if !e.writing.Load() || e.written.Load() > enough {
			break
		}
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
