package call

import (
	"context"
	"io"
	"sync"

	"millrace/net/wait"
)

// maxKeptBytes is the size of the largest buffer that a writer reuses.
const maxKeptBytes = 256 << 10

// outbox collects the frames for the next write to a connection.
type outbox struct {
	limit int // bytes of frames from which no more are queued

	mu     sync.Mutex
	frames []byte
	queued chan struct{} // holds a token if frames may not be empty
}

func newOutbox(limit int) *outbox { return &outbox{limit: limit, queued: make(chan struct{}, 1)} }

// add queues a frame. It fails with ErrTooLarge or ErrBusy.
func (o *outbox) add(id uint64, m message) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.frames) >= o.limit {
		return ErrBusy
	}
	frames := appendFrame(o.frames, id, m)
	if len(frames)-len(o.frames)-4 > maxFrameBytes {
		return ErrTooLarge
	}
	o.frames = frames
	wait.Wake(o.queued)
	return nil
}

// writeTo writes the queued frames until ctx ends or a write fails.
func (o *outbox) writeTo(ctx context.Context, w io.Writer) error {
	var frames []byte
	for wait.Receive(ctx.Done(), o.queued) {
		o.mu.Lock()
		frames, o.frames = o.frames, frames[:0]
		o.mu.Unlock()
		if len(frames) == 0 {
			continue
		}
		if _, err := w.Write(frames); err != nil {
			return err
		}
		if cap(frames) > maxKeptBytes {
			frames = nil
		}
	}
	return context.Cause(ctx)
}
