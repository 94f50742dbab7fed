package segment

import (
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"millrace/segment/space"
)

// Logs that wait for room in the journal do not keep the checkpoint waiting that makes it.
func TestStalledLogsDoNotBlockJournalRecycling(t *testing.T) {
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

// Stalled logs wait only briefly if the checkpoint itself is blocked, here by the file worker.
func TestStalledLogsDoNotWaitForAStuckCheckpoint(t *testing.T) {
	for name, opts := range map[string]DirOptions{
		"in memory":           {JournalBytes: 8 << 20},
		"journal-only":        {JournalBytes: 8 << 20, AlwaysDeferWriteback: true},
		"files below a group": {JournalBytes: 2 << 20, AlwaysDeferWriteback: true},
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
	d.fileWorker.submit(func() { <-busy })
	for range 20 { // 72 MB, of which the journal takes 32
		appendAll()
		for _, l := range logs {
			awaitDurable(t, l)
		}
	}
}

// Producers were refused for a minute on a disk that was full of the space that other logs had preallocated.
func TestOnAFullDiskIdleLogsGiveBackWhatTheyPreallocated(t *testing.T) {
	disk := &fullDisk{}
	d := openDir(t, DirOptions{Disk: disk})
	b, idle, refused := oneRecord(t, 100), openLog(t, d, "idle", unlimited), openLog(t, d, "refused", unlimited)
	if _, err := idle.Append(b, 0); err != nil {
		t.Fatal(err)
	}
	awaitDurable(t, idle)
	appended := time.Now()
	disk.full.Store(true)
	defer disk.full.Store(false)
	until(t, func() bool {
		_, _ = refused.Append(b, 0) // a producer that keeps trying
		fi, err := os.Stat(newSegment(idle.path, 0).path + logSuffix)
		return err == nil && fi.Size() == int64(len(b))
	})
	if time.Since(appended) >= idleTimeout {
		t.Error("it rested only when it would have with space to spare")
	}
}

// A log that rests is refused for its indexes, before anything is allocated for records.
func TestEveryRefusalForSpaceHurriesHousekeeping(t *testing.T) {
	for _, cause := range []error{unix.ENOSPC, unix.EDQUOT} {
		l := &Log{dir: &Dir{space: space.NewManager(RealDisk{}, t.TempDir(), nil)}}
		if err := l.allocationFailed("index", 0, cause); !errors.Is(err, ErrNoSpace) || !l.dir.space.Full() {
			t.Errorf("%v: %v, disk full %v", cause, err, l.dir.space.Full())
		}
	}
}
