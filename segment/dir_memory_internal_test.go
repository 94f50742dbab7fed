package segment

import "testing"

// After one waiter has timed out in a long shortage, later callers fail at once instead of waiting.
func TestOnlyALongMemoryShortageFailsNewWaiters(t *testing.T) {
	var r memoryWaiters
	coming := r.register()
	r.giveUp()
	if coming == nil || r.register() != coming {
		t.Error("one who had little time has ended the waiting of all")
	}
	r.exhaustedSince = r.exhaustedSince.Add(-memoryWaitTimeout)
	r.giveUp()
	if r.register() != nil {
		t.Error("others still wait")
	}
	r.wakeIfAvailable(func() bool { return false })
	if _, open := <-coming; open || r.timedOut {
		t.Error("there is memory, and nobody is told")
	}
	r.giveUp()
	if r.register() == nil {
		t.Error("one who gave up when there was memory again has ended the waiting of others")
	}
}
