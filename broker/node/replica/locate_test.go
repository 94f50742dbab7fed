package replica

import (
	"os"
	"path/filepath"
	"testing"

	"millrace/replication/isr"
)

// stoppedFollower returns broker 2, which had the records a and b of t-0 when it was stopped.
func stoppedFollower(t *testing.T) (*testCluster, *testBroker) {
	c := newCluster(t, 2, 1)
	c.createT(1, 2)
	c.brokers[1].produce(isr.AcksAll, "a", "b")
	c.brokers[2].stop()
	c.elect(1, 1)
	return c, c.brokers[2]
}

func TestAWipedDiskIsRebuiltFromTheLeader(t *testing.T) {
	_, b := stoppedFollower(t)
	b.paths[0] = t.TempDir()
	b.start()
	b.awaitRecorded()
	b.awaitValues("a", "b")
}

func TestAMissingDirectoryIsReportedUntilTheBrokerHasRegistered(t *testing.T) {
	c, b := stoppedFollower(t)
	c.check(os.RemoveAll(filepath.Join(b.paths[0], "t-0")))
	for attempt := range 2 {
		b.stop()
		b.load()
		if got := b.Damaged(nil); len(got) != 1 || got[0].Topic != topicT {
			t.Fatalf("start %d reports %v", attempt, got)
		}
	}
	b.register()
	b.awaitValues("a", "b")
	b.stop()
	b.load()
	if got := b.Damaged(nil); len(got) != 0 {
		t.Errorf("after the repair: %v", got)
	}
}

// If it were reported, a restart of the whole cluster would leave an empty partition without an eligible leader.
func TestAReplicaThatNeverHadRecordsIsNotDamaged(t *testing.T) {
	c := newCluster(t, 2, 1)
	c.createT(1, 2)
	b := c.brokers[2]
	b.stop()
	b.load()
	if got := b.Damaged(nil); len(got) != 0 {
		t.Errorf("damaged: %v", got)
	}
}

func TestAReplicaStaysOfflineWhileItsLogDirCannotBeOpened(t *testing.T) {
	_, b := stoppedFollower(t)
	b.lost, b.paths = b.paths, []string{t.TempDir()}
	b.start()
	if _, err := b.Lookup("t", 0); err != ErrOffline {
		t.Errorf("lookup: %v", err)
	}
}

func TestTheOnlyReplicaIsNotReplacedByAnEmptyLog(t *testing.T) {
	c := newCluster(t, 1, 1)
	b := c.brokers[1]
	c.createT(1)
	b.produce(isr.AcksAll, "a")
	b.stop()
	b.paths[0] = t.TempDir()
	b.start()
	if _, err := b.Lookup("t", 0); err != ErrOffline {
		t.Errorf("lookup: %v", err)
	}
}

// wantSetAside checks that one directory of t-0 was set aside in a log dir, with its segment.
func wantSetAside(t *testing.T, dir string) {
	t.Helper()
	if found, _ := filepath.Glob(filepath.Join(dir, "t-0*.orphan-*", "*.log")); len(found) != 1 {
		t.Errorf("the segments that were set aside are %q", found)
	}
}

func TestALogOnADiskThatReturnsIsKeptUnlessItsReplacementHasCaughtUp(t *testing.T) {
	for name, caughtUp := range map[string]bool{"caught up": true, "behind": false} {
		t.Run(name, func(t *testing.T) {
			c, b := stoppedFollower(t)
			returning, replacement := b.paths[0], t.TempDir()
			b.paths = []string{replacement}
			b.start()
			b.awaitRecorded()
			b.awaitValues("a", "b")
			c.brokers[1].stop()
			if !caughtUp {
				log := b.partition().Log()
				b.node.Close() // a running replica must be the only one to change its log
				c.check(log.Truncate(1))
			}
			b.stop()
			b.paths = []string{replacement, returning}
			b.start()
			if left, _ := filepath.Glob(filepath.Join(returning, "t-0*.orphan-*")); caughtUp && len(left) > 0 {
				t.Errorf("%q was kept", left)
			} else if !caughtUp {
				wantSetAside(t, returning)
			}
			b.awaitOnlyIn(replacement)
		})
	}
}

func TestTheCopyOfAMoveIsKeptWhenItsSourceIsLost(t *testing.T) {
	for name, tc := range map[string]struct {
		replicas    []int32
		lostTopicID bool
	}{"of a replicated partition": {[]int32{1, 2}, false}, "without its topic ID": {[]int32{1}, true}} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, int32(len(tc.replicas)), 2)
			c.createT(tc.replicas...)
			b := c.brokers[1]
			b.produce(isr.AcksAll, "a")
			reached, resume := pause(&b.afterAssign, nil)
			to := b.beginMove()
			<-reached
			b.stop()
			resume()
			if tc.lostTopicID {
				files, _ := filepath.Glob(filepath.Join(to, "t-0.*-future", "partition.metadata"))
				c.check(os.Remove(files[0]))
			}
			b.paths = []string{to}
			c.elect(-1)
			b.start()
			wantSetAside(t, to)
		})
	}
}
