package segment

import (
	"fmt"
	"testing"
	"time"

	"millrace/net/runtest"
)

func TestManyLogsCommitThroughASmallJournal(t *testing.T) {
	runtest.SkipIfShort(t)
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
				for l.DurableOffset() < l.LogEndOffset() {
					time.Sleep(time.Millisecond)
				}
			}
		}()
	}
	timeout := time.After(time.Minute)
	for n := range cap(ended) {
		select {
		case <-ended:
		case <-timeout:
			panic(fmt.Sprintf("%d of %d logs are never durable", cap(ended)-n, cap(ended))) // nor would the dir close
		}
	}
}

func TestCommitsDoNotWaitForAStuckCheckpoint(t *testing.T) {
	runtest.SkipIfShort(t)
	t.Parallel()
	for name, opts := range map[string]DirOptions{
		"files above a group": {JournalBytes: 8 << 20},
		"files below a group": {JournalBytes: 2 << 20},
	} {
		t.Run(name, func(t *testing.T) {
			opts.SlabBytes, opts.Disk = 256<<20, slowWrites{durable: true}
			commitWithABusyFileWorker(t, openDir(t, opts))
		})
	}
}

func commitWithABusyFileWorker(t *testing.T, d *Dir) {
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
	d.fileWorker.Submit(func() { <-busy })
	for range 20 { // 72 MB, of which the journal takes 32
		appendAll()
		for _, l := range logs {
			awaitDurable(t, l)
		}
	}
}
