package data

import (
	"context"
	"time"

	"millrace/broker/base/decompress"
	"millrace/broker/node/replica"
	"millrace/net/server"
	"millrace/segment"
	"millrace/segment/batch"
)

// checkSession checks the batches of one request at a time, and holds that request's decompression slot.
// It belongs to one goroutine at a time.
type checkSession struct {
	checker *BatchChecker
	slot    decompress.Slot
	ctx     context.Context // set by ChargeTo
	// unavailable is set once Rules.Await has failed. The other batches of the request then do not wait.
	unavailable error

	current Append  // the batch that was last passed to Begin
	rules   []Rules // for current, indexed like checker.Checks
}

func (s *Service) newChecker() *checkSession {
	return &checkSession{checker: s.opts.Checker, rules: make([]Rules, len(s.opts.Checker.Checks))}
}

// ChargeTo makes the following checks use the slots of a client, and fail once ctx has ended.
func (s *checkSession) ChargeTo(ctx context.Context, c server.Client) {
	s.slot, s.ctx = s.checker.Slots.For(ctx, c), ctx
}

// Begin collects the rules for the next call of FromClient, and returns the first Rules.Refusal.
func (s *checkSession) Begin(a Append) error {
	s.current = a
	for i, check := range s.checker.Checks {
		if s.rules[i] = check(a); s.rules[i].Refusal != nil {
			return s.rules[i].Refusal
		}
	}
	return nil
}

// FromClient returns the producer's batch with the timestamp type and codec that the topic requires. It may modify the
// records. Unless mayBlock is set, it returns segment.ErrWouldBlock, without having changed them, for work that an event
// loop must not do. The caller must call Release when it has appended the batch.
func (s *checkSession) FromClient(records []byte, r *server.Request, mayBlock bool) (batch.Batch, []batch.RecordError, error) {
	var slot *decompress.Slot
	if mayBlock {
		slot = &s.slot
	}
	for {
		b, errs, err := s.checker.fromClient(s.current.Config, records, r, slot, s.rules)
		if err != ErrPending {
			return b, errs, err
		}
		if !mayBlock {
			return nil, nil, segment.ErrWouldBlock
		}
		if err := s.await(); err != nil {
			return nil, nil, err
		}
	}
}

// await prepares another attempt after ErrPending, by calling each Rules.Await. Rules without an Await are created anew, because
// they may have counted records in the first attempt, or depend on the time.
func (s *checkSession) await() error {
	for i, r := range s.rules {
		if r.Await == nil {
			s.rules[i] = s.checker.Checks[i](s.current)
		} else if s.unavailable == nil {
			s.unavailable = r.Await(s.ctx)
		}
		if s.unavailable != nil {
			return retriable{s.unavailable}
		}
		if err := s.rules[i].Refusal; err != nil {
			return err
		}
	}
	return nil
}

// FromBroker is like FromClient, but applies no Rules: a dead letter must not be refused or changed for the headers
// of its original. It uses the node's own slots, and holds none when it returns.
func (s *checkSession) FromBroker(t *replica.Topic, records []byte) (batch.Batch, error) {
	cfg := t.Config()
	if err := batch.Validate(records, batch.Limits{MaxBytes: maxBytes(cfg)}); err != nil {
		return nil, err
	}
	s.slot = s.checker.Slots.ForNode(context.Background())
	defer s.slot.Release()
	b, _, err := s.checker.Conform(&s.slot, cfg, records, nil)
	return b, err
}

// Busy returns the time for which the request has held slots.
func (s *checkSession) Busy() time.Duration { return s.slot.Busy() }

// Release releases the slot that a large result of FromClient has kept, and the memory of the rules.
func (s *checkSession) Release() {
	s.slot.Release()
	clear(s.rules)
}

// Reset forgets the client, so that s can serve another request.
func (s *checkSession) Reset() { *s = checkSession{checker: s.checker, rules: s.rules} }
