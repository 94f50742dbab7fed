package data

import (
	"context"
	"time"

	"millrace/broker/base/decompress"
	"millrace/broker/feature/schema/validate"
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
	ctx     context.Context // of ChargeTo
	// unavailable is set once the request has waited for the schema registry in vain. Its other batches then do not wait.
	unavailable error
}

func (s *Service) newChecker() *checkSession { return &checkSession{checker: s.checker} }

// ChargeTo makes the following checks use the slots of a client, and fail once ctx has ended.
func (s *checkSession) ChargeTo(ctx context.Context, c server.Client) {
	s.slot, s.ctx = s.checker.Slots.For(ctx, c), ctx
}

// FromClient returns the producer's batch with the timestamp type and codec that the topic requires. It may modify the
// records. Unless mayBlock is set, it returns segment.ErrWouldBlock, without having changed them, for work that an event
// loop must not do. The caller must call Release when it has appended the batch.
func (s *checkSession) FromClient(t *replica.Topic, records []byte, r *server.Request, mayBlock bool) (batch.Batch, []batch.RecordError, error) {
	var slot *decompress.Slot
	if mayBlock {
		slot = &s.slot
	}
	cfg := t.Config()
	schemas := validate.New(s.checker.Schemas, t.Name(), cfg, r.Arrived)
	b, errs, err := s.checker.fromClient(cfg, records, r, slot, schemas)
	for err == validate.ErrPending {
		if !mayBlock {
			return nil, nil, segment.ErrWouldBlock
		}
		if s.unavailable == nil {
			s.unavailable = schemas.Await(s.ctx)
		}
		if s.unavailable != nil {
			return nil, nil, s.unavailable
		}
		b, errs, err = s.checker.fromClient(cfg, records, r, slot, schemas)
	}
	if err == nil && s.checker.AdmitDelayed != nil && b.HasHidden() {
		err = s.checker.AdmitDelayed(t.Name())
	}
	return b, errs, err
}

// FromBroker is like FromClient, but ignores queue headers: a dead letter must not be refused or delayed for the headers
// of its original. It uses the node's own slots, and holds none when it returns.
func (s *checkSession) FromBroker(t *replica.Topic, records []byte) (batch.Batch, error) {
	cfg := t.Config()
	if err := batch.Validate(records, batch.Limits{MaxBytes: maxBytes(cfg)}); err != nil {
		return nil, err
	}
	s.slot = s.checker.Slots.ForNode(context.Background())
	defer s.slot.Release()
	b, _, err := s.checker.conform(&s.slot, cfg, records, recordChecks{})
	return b, err
}

// Busy returns the time for which the request has held slots.
func (s *checkSession) Busy() time.Duration { return s.slot.Busy() }

// Release releases the slot that a large result of FromClient has kept.
func (s *checkSession) Release() { s.slot.Release() }

// Reset forgets the client, so that s can serve another request.
func (s *checkSession) Reset() { *s = checkSession{checker: s.checker} }
