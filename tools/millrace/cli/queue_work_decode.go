package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"millrace/broker/feature/schema"
	"millrace/net/wait"
	"millrace/tools/client/content"
	"millrace/tools/client/queues"
)

// jobDecoder lets the goroutines of all jobs use one Decoder.
type jobDecoder struct {
	mu      sync.Mutex
	decoder *content.Decoder
}

// decode returns a value that has a schema as JSON, and any other unchanged.
func (d *jobDecoder) decode(job queues.Job) ([]byte, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.decoder.Fetched()
	c := d.decoder.Exactly(job.Record, content.Value)
	if c.Format.IsDecoded() {
		return bytes.Clone(c.Text), nil
	}
	return job.Value, c.Err
}

// input returns the standard input of a job's command. It waits for an unavailable registry until the lock or the worker ends.
func (w *queueWorker) input(locked context.Context, job queues.Job) ([]byte, error) {
	if w.decoder == nil {
		return job.Value, nil
	}
	for first := true; ; first = false {
		value, err := w.decoder.decode(job)
		if !errors.Is(err, schema.ErrUnavailable) || locked.Err() != nil {
			return value, err
		}
		if first {
			w.notef("Cannot decode job %s, and will keep trying: %v.", placeOf(job.Record), err)
		}
		if !wait.Sleep(w.taking.Done(), time.Second) {
			return nil, err
		}
	}
}

// returnUndecoded gives back a job for which input has failed. The attempt counts only if the job itself is the reason.
func (w *queueWorker) returnUndecoded(ctx context.Context, job queues.Job, name string, reason error) {
	if content.IsUndecided(reason) {
		if !errors.Is(reason, schema.ErrUnavailable) {
			w.drain(fmt.Errorf("cannot decode the jobs: %v", reason))
		}
		queues.Undo(ctx, w.queue, job.Receipt) // after a failure the lock expires
		return
	}
	w.release(ctx, job, queues.Reason("cannot be decoded: "+reason.Error()), fmt.Sprintf("%s cannot be decoded (%v)", name, reason))
}
