package segment

import "testing"

// Who comes after somebody who has waited in vain does not wait as well, if that was long.
func TestOnlyALongMemoryShortageFailsNewWaiters(t *testing.T) {
	var r memoryWaiters
	coming := r.wait()
	r.giveUp()
	if coming == nil || r.wait() != coming {
		t.Error("one who had little time has ended the waiting of all")
	}
	r.since = r.since.Add(-memoryWaitTimeout)
	r.giveUp()
	if r.wait() != nil {
		t.Error("others still wait")
	}
	r.wakeIfAvailable(func() bool { return false })
	if _, open := <-coming; open || r.timedOut {
		t.Error("there is memory, and nobody is told")
	}
	r.giveUp()
	if r.wait() == nil {
		t.Error("one who gave up when there was memory again has ended the waiting of others")
	}
}
