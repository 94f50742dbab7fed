package stream

import (
	"testing"
	"time"

	"millrace/net/runtest"
)

func TestWindowsOfAllLeadersFitTheMemory(t *testing.T) {
	var m memory
	if tail, catchUp := m.windows(defaultLimits); tail != defaultLimits.tailWindow || catchUp != defaultLimits.catchUpWindow {
		t.Errorf("without a bound the windows are %d and %d", tail, catchUp)
	}
	for _, leaders := range []int64{1, 2, 9, 40} {
		m.init(Memory{ReceivedPerDir: 32 << 20, Leaders: func() int { return int(leaders) }})
		if tail, catchUp := m.windows(defaultLimits); (tail+catchUp)*leaders > m.ReceivedPerDir/2 {
			t.Errorf("%d leaders get windows of %d and %d", leaders, tail, catchUp)
		}
	}
}

// The batches are larger than the window, so only the memory bound holds them back.
func TestAFollowerWaitsForMemoryAndReturnsAllOfIt(t *testing.T) {
	for _, compression := range []string{"none", "s2"} {
		const bound = 1 << 20
		p := newPair(t, compression)
		p.follower.memory.init(Memory{ReceivedPerDir: bound})
		p.leader.memory.init(Memory{Compressed: bound})
		received := p.follower.memory.semaphoreForDir("")
		tail, tailFollower := p.add(0)
		tailFollower.subscribe()
		p.awaitCopy(tail, tailFollower)
		cold, coldFollower := p.add(1)
		disk := make(chan struct{})
		coldFollower.onAppend = func(b []byte) { <-disk; coldFollower.keep(b) }
		for range 4 {
			cold.append(logLines(bound * 3 / 4))
		}
		cold.moveToFile(t)
		coldFollower.subscribe()
		runtest.Until(t, time.Minute, "a frame waits for the disk", func() bool { taken, _ := received.Usage(); return taken > 0 })
		tail.append(logLines(bound * 3 / 4))
		runtest.Until(t, time.Minute, "the next frame waits for memory", func() bool { _, waiting := received.Usage(); return waiting > 0 })
		close(disk)
		p.awaitCopy(tail, tailFollower)
		p.awaitCopy(cold, coldFollower)
		runtest.Until(t, time.Minute, "all memory is returned", func() bool {
			onFollower, _ := received.Usage()
			onLeader, _ := p.leader.memory.compressedSemaphore.Usage()
			return onFollower+onLeader == 0
		})
	}
}
