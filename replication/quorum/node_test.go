package quorum

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"millrace/net/runtest"
	"millrace/segment"
	"millrace/segment/segmenttest"
)

// rig runs Nodes on real log dirs, connected by channels.
type rig struct {
	t             *testing.T
	members       []*rigMember
	history       *history
	snapshotBytes int64
	lastTag       uint64
}

type rigMember struct {
	path   string
	inbox  chan []byte
	node   atomic.Pointer[Node]
	dir    *segment.Dir
	disk   *segmenttest.Disk
	ledger *ledger
}

func newRig(t *testing.T, voters int) *rig {
	r := &rig{t: t, history: newHistory()}
	var receivers sync.WaitGroup
	for range voters {
		m := &rigMember{path: t.TempDir(), inbox: make(chan []byte, 1000)}
		r.members = append(r.members, m)
		receivers.Go(func() {
			for data := range m.inbox {
				if n := m.node.Load(); n != nil && errors.Is(n.Receive(data), ErrMalformedFrame) {
					t.Error("a frame was malformed")
				}
			}
		})
	}
	t.Cleanup(func() {
		for id := range r.members {
			r.stop(NodeID(id))
		}
		for _, m := range r.members {
			close(m.inbox)
		}
		receivers.Wait()
	})
	return r
}

func (r *rig) Send(to NodeID, frame []byte) {
	select {
	case r.members[to].inbox <- frame:
	default:
	}
}

func (r *rig) start(ids ...NodeID) {
	r.t.Helper()
	for _, id := range ids {
		m := r.members[id]
		m.disk, m.ledger = segmenttest.NewDisk(), &ledger{history: r.history}
		m.dir = openDir(r.t, m.path, id, m.disk)
		n, err := Open(Options{
			Config: Config{NodeID: id, Voters: firstNodes(len(r.members)), SnapshotBytes: r.snapshotBytes, Logger: discard},
			Dir:    m.dir, Disk: m.disk, StateMachine: m.ledger, Transport: r,
		})
		if err != nil {
			r.t.Fatal(err)
		}
		m.node.Store(n)
	}
}

func (r *rig) stop(ids ...NodeID) {
	for _, id := range ids {
		m := r.members[id]
		n := m.node.Swap(nil)
		if n == nil {
			continue
		}
		n.Close()
		if err := errors.Join(m.dir.Close(), m.ledger.violation); (err != nil || n.Err() != ErrClosed) && m.dir.Err() == nil {
			r.t.Errorf("node %d stopped with %v, %v", id, n.Err(), err)
		}
		if l := m.ledger.leader(); l.Active || l.Leader != NoNode {
			r.t.Errorf("node %d is closed, but was last told %+v", id, l)
		}
		for _, o := range r.members {
			if peer := o.node.Load(); peer != nil {
				peer.PeerClosed(id)
			}
		}
	}
}

func (r *rig) await(what string, done func() bool) {
	r.t.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(2 * time.Millisecond) {
		if time.Now().After(deadline) {
			for _, m := range r.members {
				if n := m.node.Load(); n != nil {
					r.t.Logf("%+v, error %v", n.Status(), n.Err())
				}
			}
			r.t.Fatalf("%s: timed out", what)
		}
	}
}

func (r *rig) leader() (id NodeID) {
	r.t.Helper()
	r.await("elect", func() bool {
		for i, m := range r.members {
			id = NodeID(i)
			if m.node.Load() != nil && m.ledger.leader().Active {
				return true
			}
		}
		return false
	})
	return id
}

func (r *rig) propose(ctx context.Context, id NodeID) (int64, error) {
	m := r.members[id]
	r.lastTag++
	epoch := m.ledger.leader().Epoch // before the state, which is then at least as new
	return m.node.Load().Propose(ctx, epoch, entryBatch(m.ledger.current().Entries, r.lastTag))
}

// commit commits one entry and returns its offset.
func (r *rig) commit() (offset int64) {
	r.t.Helper()
	r.await("commit", func() bool {
		id := r.leader()
		var err error
		if offset, err = r.propose(r.t.Context(), id); err == nil && r.members[id].ledger.current().End <= offset {
			r.t.Fatalf("Propose returned offset %d before it was applied", offset)
		}
		return err == nil
	})
	return offset
}

// settle commits an entry, and waits until all nodes have applied it and all are voters.
func (r *rig) settle() {
	r.t.Helper()
	offset := r.commit()
	for _, m := range r.members {
		r.await("catch up", func() bool {
			return m.ledger.current().End > offset && len(m.node.Load().Status().Voters) == len(r.members)
		})
	}
}

func TestThreeNodesKeepTheirCommitsThroughFailoverAndRestart(t *testing.T) {
	runtest.SkipIfShort(t)
	r := newRig(t, 3)
	r.snapshotBytes = 1000
	r.start(2, 1, 0)
	r.settle()
	first := r.leader()
	if _, err := r.propose(t.Context(), (first+1)%3); !errors.Is(err, ErrNotLeader) && r.leader() == first {
		t.Errorf("Propose on a follower returned %v", err)
	}
	r.stop(first)
	for range 30 {
		r.commit()
	}
	r.start(first)
	r.settle()
	r.stop(0, 1, 2)
	r.start(0, 1, 2)
	r.settle()
	if got := r.members[first].ledger.current().Entries; got < 33 {
		t.Errorf("%d entries remain", got)
	}
}

func TestANodeWhoseMetadataLogWasRemovedRejoins(t *testing.T) {
	runtest.SkipIfShort(t)
	r := newRig(t, 3)
	r.start(0, 1, 2)
	r.settle()
	r.stop(0)
	if err := os.RemoveAll(filepath.Join(r.members[0].path, logName)); err != nil {
		t.Fatal(err)
	}
	r.start(0)
	r.settle()
	r.stop(1)
	r.commit()
}

func TestALeaderWhoseLogDirFailsStopsAndAnotherCommits(t *testing.T) {
	runtest.SkipIfShort(t)
	r := newRig(t, 3)
	r.start(0, 1, 2)
	r.settle()
	id := r.leader()
	sick := r.members[id]
	sick.disk.FailNext(syscall.EIO)
	r.commit()
	r.await("stop", func() bool { return sick.node.Load().Err() != nil })
	r.commit()
	if _, err := r.propose(t.Context(), id); !errors.Is(err, ErrNotLeader) {
		t.Errorf("Propose on the failed node returned %v", err)
	}
}

func TestAProposalOnAHeldDiskHasAnUnknownOutcome(t *testing.T) {
	r := newRig(t, 1)
	r.start(0)
	r.commit()
	m := r.members[0]
	m.disk.Hold()
	ctx, cancel := context.WithCancel(t.Context())
	errs := make(chan error)
	go func() { _, err := r.propose(ctx, 0); errs <- err }()
	r.await("append", func() bool { s := m.node.Load().Status(); return s.LogEndOffset > s.HighWatermark })
	cancel()
	if err := <-errs; !errors.Is(err, ErrUnknownOutcome) {
		t.Errorf("Propose returned %v", err)
	}
	if _, err := r.propose(ctx, 0); !errors.Is(err, ErrRejected) {
		t.Errorf("Propose with an ended context returned %v", err)
	}
	m.disk.Resume()
	r.await("apply", func() bool { return m.ledger.current().Entries == 2 })
}

func TestAnIdleNodeStopsWhenItsLogDirFails(t *testing.T) {
	r := newRig(t, 1)
	r.start(0)
	r.commit()
	m := r.members[0]
	other, err := m.dir.OpenLog("other", 0, segment.LogOptions{TopicID: [16]byte{1}, Config: logConfig})
	if err != nil {
		t.Fatal(err)
	}
	m.disk.FailNext(syscall.EIO)
	_, _ = other.Append(entryBatch(0, 0), 0) // the failure may come during or after the call
	r.await("stop", func() bool { return m.node.Load().Err() != nil })
}

func TestAnIdleQuorumOfOneDoesNotTickUntilItWrites(t *testing.T) {
	r := newRig(t, 1)
	r.start(0)
	m := r.members[r.leader()]
	n := m.node.Load()
	r.await("become idle", func() (idle bool) {
		n.call(func() { idle = n.core.idle() })
		return idle
	})
	var before, after ticks
	n.call(func() { before = n.core.now })
	time.Sleep(3 * TickInterval) // no event shows that nothing happens
	n.call(func() { after = n.core.now })
	if after != before {
		t.Errorf("an idle node ticked %d times", after-before)
	}
	m.disk.Hold()
	defer m.disk.Resume()
	ctx, cancel := context.WithTimeout(t.Context(), TickInterval)
	defer cancel()
	if _, err := r.propose(ctx, 0); err == nil {
		t.Fatal("a proposal was committed on a held disk")
	}
	r.await("tick", func() bool {
		n.call(func() { after = n.core.now })
		return after > before
	})
}
