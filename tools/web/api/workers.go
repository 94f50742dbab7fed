package api

import (
	"context"
	"fmt"
	"time"

	"millrace/broker/http/limits"
	"millrace/net/fair"
	"millrace/tools/client/content"
	"millrace/tools/client/queues"
	"millrace/tools/client/registry"
	"millrace/tools/web/pool"
)

func (a *api) receive(r *request) (any, error) {
	name, form := r.name("name"), r.recordForm()
	o := queues.ReceiveOptions{
		Max: r.integer("max", 1, 1, queues.MaxJobs), Wait: time.Duration(r.integer("wait", 0, 0, maxWaitSeconds)) * time.Second,
		Memory: fair.NewHold(r.ctx), BatchMemory: pool.CallerOf(r.ctx).ResponseMemory(),
	}
	defer o.Memory.Release()
	// The server notices a closed connection only once the body has been read.
	if r.ContentLength != 0 && a.decodeBody(r, &struct{}{}) != nil {
		r.refuse("this operation has no body; give max and wait in the query")
	}
	if r.invalid != nil {
		return nil, r.invalid
	}
	jobs, err := r.receiveJobs(name, o)
	if err != nil {
		return nil, err
	}
	if len(jobs) > 0 && r.Context().Err() != nil {
		r.undo(name, jobs)
		return nil, r.Context().Err()
	}
	decoder := content.NewDecoder(r.Context(), registry.OnDemand(pool.CallerOf(r.ctx).NewClient))
	defer decoder.Close()
	// If the client is gone, the locks expire.
	writeArray(r.w, `{"jobs":[`, jobs, "]}\n", func(b []byte, job queues.Job) []byte {
		b = form.append(b, decoder, job.Record)
		return fmt.Appendf(b[:len(b)-1], `,"attempt":%d,"receipt":"%s","locked_until":%d}`,
			job.Attempt, job.Receipt, job.LockedUntil.UnixMilli())
	})
	return nil, nil
}

// receiveJobs returns the next jobs. The request counts towards the limit of long polls only if it has to wait.
func (r *request) receiveJobs(name string, o queues.ReceiveOptions) ([]queues.Job, error) {
	caller, deadline := pool.CallerOf(r.ctx), time.Now().Add(o.Wait)
	queue, err := caller.Queue(r.ctx, name)
	if err != nil {
		return nil, err
	}
	if o.Wait == 0 {
		return queues.Receive(r.ctx, queue, o)
	}
	jobs, err := queues.TryReceive(r.ctx, queue, o)
	if len(jobs) > 0 || err != nil && !queues.IsTemporary(err) {
		return jobs, err
	}
	if err := limits.Poll(r.w, r.Request, o.Wait+timeout); err != nil {
		return nil, err
	}
	waiting, cancel := context.WithDeadline(r.Context(), deadline)
	defer cancel()
	watcher, done, err := caller.AwaitTurn(waiting, name)
	if err != nil {
		return nil, r.Context().Err() // nil at the end of the wait
	}
	defer done()
	if queue, err = caller.Queue(r.Context(), name); err != nil {
		return nil, err
	}
	o.Watcher, o.Wait = watcher, time.Until(deadline)
	return queues.Receive(r.Context(), queue, o)
}

// undo returns the jobs of a caller that has disconnected. If that fails, their locks expire.
func (r *request) undo(name string, jobs []queues.Job) {
	ctx := context.WithoutCancel(r.ctx)
	queue, err := pool.CallerOf(ctx).Queue(ctx, name)
	if err != nil {
		return
	}
	receipts := make([]string, len(jobs))
	for i, job := range jobs {
		receipts[i] = job.Receipt
	}
	queues.Undo(ctx, queue, receipts...)
}

func (a *api) acceptJobs(r *request) (any, error)  { return a.acknowledge(r, queues.Accept) }
func (a *api) releaseJobs(r *request) (any, error) { return a.failJobs(r, queues.Release) }
func (a *api) rejectJobs(r *request) (any, error)  { return a.failJobs(r, queues.Reject) }

// failJobs takes a reason of any length and encoding, because a refusal would leave the jobs locked.
func (a *api) failJobs(r *request, send func(context.Context, *queues.Leaders, queues.Reason, ...string) []queues.Outcome) (any, error) {
	reason := queues.Reason(r.single("reason"))
	return a.acknowledge(r, func(ctx context.Context, queue *queues.Leaders, receipts ...string) []queues.Outcome {
		return send(ctx, queue, reason, receipts...)
	})
}

func (a *api) extendLocks(r *request) (any, error) {
	d, err := time.ParseDuration(r.text("duration"))
	if r.values.Has("duration") && (err != nil || d <= 0) {
		r.refuse("duration must be a positive time with a unit, such as 45s")
	}
	return a.acknowledge(r, func(ctx context.Context, queue *queues.Leaders, receipts ...string) []queues.Outcome {
		return queues.Extend(ctx, queue, d, receipts...)
	})
}

// acknowledged is the answer to accept, release, reject and extend.
type acknowledged struct {
	Error   *problem        `json:"error,omitempty"` // the one with the highest status among the results
	Results []receiptResult `json:"results"`
}

type receiptResult struct {
	Done        bool   `json:"done"`
	LockedUntil int64  `json:"locked_until,omitempty"`
	Code        string `json:"code,omitempty"`
	Message     string `json:"message,omitempty"`
}

func (a *api) acknowledge(r *request, send func(context.Context, *queues.Leaders, ...string) []queues.Outcome) (any, error) {
	name := r.name("name")
	receipts, err := a.readReceipts(r)
	if err != nil {
		return nil, err
	}
	queue, err := pool.CallerOf(r.ctx).Queue(r.ctx, name)
	if err != nil {
		return nil, err
	}
	answer := acknowledged{Results: make([]receiptResult, len(receipts))}
	for i, o := range send(r.ctx, queue, receipts...) {
		result := &answer.Results[i]
		result.Done = o.Err == nil
		if o.Err != nil {
			p := problemOf(o.Err)
			result.Code, result.Message = p.Code, p.Message
			if p.status > r.status {
				answer.Error, r.status = a.explain(r, p), p.status
			}
		} else if !o.LockedUntil.IsZero() {
			result.LockedUntil = o.LockedUntil.UnixMilli()
		}
	}
	return answer, nil
}

// readReceipts returns the receipts of the query, and then those of the body.
func (a *api) readReceipts(r *request) ([]string, error) {
	var document struct {
		Receipts []string `json:"receipts"`
	}
	a.readOptionalDocument(r, &document)
	receipts := append(r.values["receipt"], document.Receipts...)
	if len(receipts) == 0 || len(receipts) > queues.MaxJobs {
		r.refuse(`give 1 to %d receipts, as the parameter receipt or in the body {"receipts": [...]}`, queues.MaxJobs)
	}
	return receipts, r.invalid
}
