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

// checkSession checks the batches of one Produce request. All requests share one BatchChecker, and the checkSession adds
// what belongs to the request, such as its decompression slot. A slot is the permission to decompress. A node has a fixed
// number of slots, which bounds the memory and the processors that decompression takes.
//
// Features add checks of their own (BatchChecker.Checks). For each batch, each check returns Rules: a refusal, or optional
// callbacks that examine the records. A callback that lacks information returns ErrPending, and Rules.Await waits for the
// information.
//
// A checkSession belongs to one goroutine at a time. The calls for a client's request are:
//
//	at the start     ChargeTo
//	for each batch   Begin, FromClient, Release
//	at the end       Reset
type checkSession struct {
	checker *BatchChecker
	slot    decompress.Slot
	ctx     context.Context // set by ChargeTo
	// awaitErr is the error of the first Rules.Await that has failed. A later batch of the request that would have to
	// wait fails with the same error at once.
	awaitErr error

	current Append  // the batch that was last passed to Begin
	rules   []Rules // for current, indexed like checker.Checks
}

func (s *Service) newCheckSession() *checkSession {
	return &checkSession{checker: s.opts.Checker, rules: make([]Rules, len(s.opts.Checker.Checks))}
}

// ChargeTo makes the following checks count against the client's share of the slots, and fail once ctx has ended.
func (s *checkSession) ChargeTo(ctx context.Context, c server.Client) {
	s.slot, s.ctx = s.checker.Slots.For(ctx, c), ctx
}

// Begin asks each check for its Rules for the batch that a describes. The next call of FromClient applies them. Begin
// stops at the first check that refuses the batch, and returns that Rules.Refusal.
func (s *checkSession) Begin(a Append) error {
	s.current = a
	for i, check := range s.checker.Checks {
		s.rules[i] = check(a)
		if s.rules[i].Refusal != nil {
			return s.rules[i].Refusal
		}
	}
	return nil
}

// FromClient validates the producer's batch, and returns it with the timestamp type and codec that the topic requires. It
// may modify records. On an event loop mayBlock is false. FromClient then returns segment.ErrWouldBlock, with records
// unchanged, if the check is slow or has to wait. The caller must call Release when it has appended the batch.
func (s *checkSession) FromClient(records []byte, r *server.Request, mayBlock bool) (batch.Batch, []batch.RecordError, error) {
	var slot *decompress.Slot // nil tells the checker that it runs on an event loop
	if mayBlock {
		slot = &s.slot
	}
	for {
		b, errs, err := s.checker.checkClientBatch(s.current.Config, records, r, slot, s.rules)
		if err != ErrPending {
			return b, errs, err
		}
		// A rule lacks information, such as a schema. Wait for it, and then check the whole batch again.
		if !mayBlock {
			return nil, nil, segment.ErrWouldBlock
		}
		if err := s.await(); err != nil {
			return nil, nil, err
		}
	}
}

// await prepares another attempt after ErrPending. It handles the Rules of each check in one of two ways:
//   - If the Rules have an Await, it calls Await, unless an Await of this request has already failed.
//   - Otherwise it asks the check for new Rules. The old ones may have counted records in the first attempt, or may depend
//     on the time.
func (s *checkSession) await() error {
	for i, r := range s.rules {
		if r.Await == nil {
			s.rules[i] = s.checker.Checks[i](s.current)
		} else if s.awaitErr == nil {
			s.awaitErr = r.Await(s.ctx)
		}
		if s.awaitErr != nil {
			return retriableError{s.awaitErr} // gets an error code that makes the producer retry
		}
		if err := s.rules[i].Refusal; err != nil { // rules that were created anew may refuse the batch now
			return err
		}
	}
	return nil
}

// FromBroker is like FromClient, for a batch that a broker has made, such as dead letters: the copies of records that
// could not be delivered. It applies no Rules, because a dead letter carries the headers of the original record, and must
// not be refused or changed because of them. It uses the node's own share of the slots, and holds no slot when it returns.
func (s *checkSession) FromBroker(t *replica.Topic, records []byte) (batch.Batch, error) {
	cfg := t.Config()
	if err := batch.Validate(records, batch.Limits{MaxBytes: topicMaxMessageBytes(cfg)}); err != nil {
		return nil, err
	}
	s.slot = s.checker.Slots.ForNode(context.Background())
	defer s.slot.Release()
	b, _, err := s.checker.Conform(&s.slot, cfg, records, nil /* rules */)
	return b, err
}

// SlotTime returns the time for which the request has held slots.
func (s *checkSession) SlotTime() time.Duration { return s.slot.Busy() }

// Release drops the rules of the last batch. It also releases the slot, which FromClient keeps if the conversion to the
// topic's codec has made the batch much larger.
func (s *checkSession) Release() {
	s.slot.Release()
	clear(s.rules)
}

// Reset forgets the client, so that s can serve another request.
func (s *checkSession) Reset() { *s = checkSession{checker: s.checker, rules: s.rules} }
