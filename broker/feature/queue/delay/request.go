package delay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/api/data"
	"millrace/broker/base/extension"
	"millrace/broker/feature/queue/delay/due"
	"millrace/broker/feature/queue/waiting"
	"millrace/net/server"
	"millrace/replication"
	"millrace/segment"
)

// requestTimeout limits the waits of a request.
const requestTimeout = 5 * time.Second

var errNotLeader = kerr.NotLeaderForPartition

// request is a function for the goroutine of a partition that leads.
type request struct {
	after  int64 // it runs when the index has reached this offset
	writes bool  // it runs when the leader may append
	urgent bool  // it runs at the start of the next step, and must not rely on the index
	run    func(*worker) error
	done   chan error
}

// Handlers returns the handlers of the requests of package waiting.
func (s *Service) Handlers(records *data.Service) []extension.Handler {
	return []extension.Handler{
		onReplica(s, waiting.ListCall, func(q waiting.ListQuery) int32 { return q.Partition }, s.List),
		onReplica(s, waiting.CancelCall, func(q waiting.CancelQuery) int32 { return q.Partition }, s.Cancel),
		waiting.PurgeCall.Serve(onlyCode, func(r *extension.Request, q waiting.PurgeQuery) (waiting.PurgeAnswer, error) {
			start, err := s.answerPurge(records, r, q)
			return waiting.PurgeAnswer{Partition: q.Partition, StartOffset: start}, err
		}),
	}
}

func onlyCode(err error) extension.Refusal { return extension.Refusal{Code: data.ErrorCode(err)} }

var errView = extension.Refusal{
	Code: kerr.InvalidTopicException.Code, Message: "the topic is a view; its delayed messages wait in its source",
}

func onReplica[Q, A any](
	s *Service, call extension.Call[Q, A], index func(Q) int32, answer func(server.Client, *replication.Partition, Q) (A, error),
) extension.Handler {
	return call.Serve(onlyCode, func(r *extension.Request, q Q) (none A, _ error) {
		if t := s.opts.Image().Topic(r.Name); t != nil && t.Config.ViewSource != "" {
			return none, errView
		}
		replica, err := s.opts.Replicas.Lookup(r.Name, index(q))
		if err != nil {
			return none, err
		}
		return answer(r.Client, replica, q)
	})
}

// serve calls f with the partition of a replica that leads. It succeeds without calling f if the topic has never had the feature.
func (s *Service) serve(ctx context.Context, replica *replication.Partition, f func(context.Context, *partition) error) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	defer context.AfterFunc(s.ctx, cancel)()
	p, t := s.partitions.Find(replica), s.opts.Image().TopicByID(replica.TopicID)
	if err := replica.CheckLeaderEpoch(-1); err != nil {
		return err
	}
	switch {
	case p != nil:
		return f(ctx, p)
	case t == nil || t.Config.DefersRecords:
		return errNotLeader // until the service has found the partition
	}
	return nil
}

// do has the partition's goroutine call run, once the index reflects all that is committed now. After an error of ctx, run
// may be in progress.
func (p *partition) do(ctx context.Context, writes bool, run func(*worker) error) error {
	return p.submit(ctx, &request{after: p.replica.HighWatermark(), writes: writes, run: run})
}

// submit passes a request to the partition's goroutine, and waits for its result.
func (p *partition) submit(ctx context.Context, r *request) error {
	r.done = make(chan error, 1)
	p.mu.Lock()
	p.requests = append(p.requests, r)
	p.mu.Unlock()
	p.wake()
	select {
	case err := <-r.done:
		return err
	case <-p.ctx.Done():
		return errNotLeader
	case <-ctx.Done():
		p.takeRequests(func(other *request) bool { return other == r })
		return ctx.Err()
	}
}

// takeRequests removes and returns the requests for which take is true.
func (p *partition) takeRequests(take func(*request) bool) (taken []*request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.requests = slices.DeleteFunc(p.requests, func(r *request) bool {
		if !take(r) {
			return false
		}
		taken = append(taken, r)
		return true
	})
	return taken
}

func (p *partition) serveUrgent() {
	for _, r := range p.takeRequests(func(r *request) bool { return r.urgent }) {
		r.done <- r.run(nil)
	}
}

func (p *partition) serveReads() {
	for _, r := range p.takeRequests(func(r *request) bool { return !r.writes && !r.urgent && r.after <= p.store.index.End }) {
		r.done <- r.run(nil)
	}
}

// serveWrite runs requests until one has appended.
func (p *partition) serveWrite(w *worker) error {
	for end := p.store.index.End; end >= p.term.marksEnd; {
		first := true
		taken := p.takeRequests(func(r *request) bool {
			take := first && r.writes && r.after <= end
			first = first && !take
			return take
		})
		if len(taken) == 0 {
			break
		}
		taken[0].done <- taken[0].run(w)
	}
	return nil
}

// withView calls f with a view of the index, on the caller's goroutine. f is called again if its view has expired.
func (p *partition) withView(ctx context.Context, c server.Client, f func(*due.View) error) error {
	for {
		err := p.read(ctx, c, func(*worker) error { // a view can take megabytes
			var v *due.View
			err := p.do(ctx, false, func(*worker) (err error) {
				v, err = p.store.index.View()
				return err
			})
			if err != nil {
				return err
			}
			return f(v)
		})
		if errors.Is(err, due.ErrCorrupt) {
			cause := err
			err = p.do(ctx, false, func(*worker) error {
				p.store.corrupt = cause
				p.wake()
				return os.ErrClosed
			})
		}
		if !errors.Is(err, os.ErrClosed) {
			return err
		}
	}
}

// read calls f, which reads from the disk for a request.
func (p *partition) read(ctx context.Context, c server.Client, f func(*worker) error) error {
	return p.service.limitsOf(p.replica.Log()).requests.do(ctx, c.User(), func() error {
		w := newWorker(p.service.opts.Slots.For(ctx, c))
		defer w.free()
		return f(w)
	})
}

// describe reads the messages in some sources, and passes each to f. Its content is valid only during the call. A source that
// has been deleted or holds no message is left out.
func (p *partition) describe(ctx context.Context, c server.Client, sources []int64, f func(*message)) error {
	return p.read(ctx, c, func(w *worker) error {
		var unreadable error
		for rest := slices.Compact(slices.Sorted(slices.Values(sources))); len(rest) > 0 && ctx.Err() == nil; {
			if rest[0] < p.replica.Log().LogStartOffset() || rest[0] >= p.replica.LogEndOffset() {
				rest = rest[1:]
				continue
			}
			w.messages = w.messages[:0]
			for _, source := range rest {
				w.messages = append(w.messages, message{source: source})
			}
			n, err := w.loadUpTo(p.replica, w.messages, scanBytes)
			for i := range n {
				if w.messages[i].loaded {
					f(&w.messages[i])
				} else if w.messages[i].unreadable {
					unreadable = fmt.Errorf("read the delayed message at offset %d: %w", w.messages[i].source, segment.ErrCorrupt)
				}
			}
			w.unload()
			if ignoreDeleted(err) != nil {
				return err
			}
			rest = rest[n:]
		}
		return cmp.Or(ctx.Err(), unreadable)
	})
}
