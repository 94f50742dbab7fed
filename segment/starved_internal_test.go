package segment

import (
	"fmt"
	"testing"
	"time"
)

// Logs that wait for room in the journal do not keep the checkpoint waiting that makes it.
func TestWhoWaitsForTheJournalDoesNotKeepItFromBeingRecycled(t *testing.T) {
	d := openDir(t, DirOptions{SlabBytes: 256 << 20, JournalBytes: 4 << 20})
	b, ended := oneRecord(t, 30_000), make(chan struct{}, 300)
	for i := range cap(ended) {
		l := openLog(t, d, fmt.Sprintf("t%d", i), unlimited)
		go func() {
			defer func() { ended <- struct{}{} }()
			for n := 0; n < 8; {
				if _, err := l.Append(b, 0); err == nil { // else there is no memory now
					n++
				}
				for l.DurableOffset() < l.EndOffset() {
					time.Sleep(time.Millisecond)
				}
			}
		}()
	}
	patience := time.After(time.Minute)
	for n := range cap(ended) {
		select {
		case <-ended:
		case <-patience:
			panic(fmt.Sprintf("%d of %d logs are never durable", cap(ended)-n, cap(ended))) // nor would the dir close
		}
	}
}

// Nor do they wait for longer than a moment where that checkpoint itself waits: here for the keeper.
func TestWhoWaitsForTheJournalDoesNotWaitForAll(t *testing.T) {
	for name, putsOff := range map[string]bool{"in memory": false, "on the shelf": true} {
		t.Run(name, func(t *testing.T) {
			commitBesideABusyKeeper(t, openDir(t, DirOptions{SlabBytes: 256 << 20, JournalBytes: 8 << 20, Disk: slowWrites{durable: true}, PutsOff: putsOff}))
		})
	}
}

func commitBesideABusyKeeper(t *testing.T, d *Dir) {
	b := oneRecord(t, 64_000)
	var logs []*Log
	for i := range 60 {
		logs = append(logs, openLog(t, d, fmt.Sprintf("t%d", i), unlimited))
	}
	appendAll := func() {
		for _, l := range logs {
			if _, err := l.Append(b, 0); err != nil {
				t.Fatal(err)
			}
		}
	}
	appendAll()
	for _, l := range logs {
		awaitDurable(t, l)
	}
	busy := make(chan struct{})
	defer close(busy)
	d.keeper.later(func() { <-busy })
	for range 20 { // 72 MB, of which the journal takes 32
		appendAll()
		for _, l := range logs {
			awaitDurable(t, l)
		}
	}
}

// Who waits to make the reserve has all wait who allocate, for as long as the slowest snapshot takes.
func TestAReserveThatIsThereIsNotWaitedFor(t *testing.T) {
	d := openDir(t, DirOptions{})
	_ = d.unlessReserved(&LogConfig{}, func() error {
		done := make(chan struct{}, 1)
		go func() { d.remakeReserve(); done <- struct{}{} }()
		until(t, func() bool { return len(done) > 0 })
		return nil
	})
}
