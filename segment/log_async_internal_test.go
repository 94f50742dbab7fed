package segment

import "testing"

// flush.messages is reached during a flush. When that flush ends, the timer of flush.ms fires before the writer runs.
func TestFlushMsDoesNotReleaseAcksThatFlushMessagesBlocks(t *testing.T) {
	l := &Log{cfg: LogConfig{Durability: Async, FlushMessages: 3}, async: asyncState{flushTarget: 2, unflushedRecords: 3}}
	l.durable.Store(2)
	l.end.Store(5)
	l.requestFlush()
	if l.acknowledgeable() != 2 {
		t.Errorf("acknowledged up to %d, flushed up to 2", l.acknowledgeable())
	}
}
