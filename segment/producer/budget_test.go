package producer

import (
	"errors"
	"testing"

	"millrace/net/runtest"
)

func TestInventedProducersOfManyLogsStayWithinTheBudget(t *testing.T) {
	const size = 1000
	budget, now := NewBudget(size*bytesPerProducer), int64(0)
	newLog := func() *State {
		s := New(24 * 3600_000)
		s.SetBudget(budget)
		return s
	}
	write := func(s *State, id int64) error {
		b := data(t, id, 0, 0, 1)
		err := s.CheckBudget(b, func() int64 { return now })
		if err == nil {
			s.Update(b, id, now)
		}
		return err
	}
	var logs []*State
	total := 0
	for range 10 {
		s := newLog()
		for id := range int64(2 * size) {
			_ = write(s, id)
		}
		logs, total = append(logs, s), total+s.Len()
	}
	if total > 3*size {
		t.Fatalf("%d producers with a budget of %d", total, size)
	}
	if err := write(logs[0], 5*size); !errors.Is(err, ErrTooManyProducers) {
		t.Errorf("a new producer of a full log: %v", err)
	}
	if err := errors.Join(write(logs[0], 0), write(newLog(), 1)); err != nil {
		t.Errorf("a known producer, or one of another log: %v", err)
	}

	replayed := newLog()
	for id := range int64(2 * size) {
		replayed.Update(data(t, id, 0, 0, 1), id, now)
	}
	if replayed.Len() > size {
		t.Errorf("a replay has kept %d producers", replayed.Len())
	}

	now += minIdleMs
	if err := write(logs[0], 5*size); err != nil {
		t.Errorf("a new producer of a log with idle ones: %v", err)
	}
	for _, s := range append(logs, replayed) {
		s.SetBudget(nil)
	}
	if n := budget.producerCount.Load(); n != 1 {
		t.Errorf("%d producers are counted after all logs but one were closed", n)
	}
}

func TestLogsThatAreFilledOneAfterAnotherStayWithinTheBudget(t *testing.T) {
	fillLogsInTurn(t, 20_000, 100)
}

func TestLogsThatAreFilledOneAfterAnotherStayWithinTheBudget_Long(t *testing.T) {
	runtest.SkipUnlessLong(t)
	fillLogsInTurn(t, 100_000, 500)
}

func fillLogsInTurn(t *testing.T, size, logs int64) {
	for _, follower := range []bool{false, true} {
		budget := NewBudget(size * bytesPerProducer)
		for range logs {
			s := New(24 * 3600_000)
			s.SetBudget(budget)
			for id := range size/(budget.logCount.Load()+1) + 1 {
				b := data(t, id, 0, 0, 1)
				if !follower && s.CheckBudget(b, func() int64 { return 0 }) != nil {
					break
				}
				s.Update(b, id, 0)
			}
		}
		limit := int64(refuseFactor*float64(size)) + logs*minShare
		if follower {
			limit = hardFactor*size + logs*minShare
		}
		if n := budget.producerCount.Load(); n > limit {
			t.Errorf("follower %v: %d producers with a budget of %d", follower, n, size)
		}
	}
}

func TestRefusedProducersOfManyLogsStayWithinTheBudget(t *testing.T) {
	const size, logs = 1000, 50
	budget, total := NewBudget(size*bytesPerProducer), 0
	for range logs {
		s := New(24 * 3600_000)
		s.SetBudget(budget)
		for id := range int64(size / 4) {
			s.Expect(data(t, id, 0, 0, 1), 0)
			g, _, _ := s.BeginVerification(id, 0)
			s.AbandonVerification(id, g)
		}
		total += len(s.expectedRetries) + len(s.guards)
	}
	if total > size/2+logs*minExpected {
		t.Errorf("%d entries with a budget of %d", total, size)
	}
}
