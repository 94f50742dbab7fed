package replica

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"millrace/broker/meta"
	"millrace/replication/isr"
	"millrace/segment"
)

// pause makes requests to the controller wait at a hook. reached is closed when the first one does. After resume the
// requests fail with err.
func pause(hook *atomic.Pointer[func(context.Context) error], err error) (reached <-chan struct{}, resume func()) {
	first, resumed := make(chan struct{}), make(chan struct{})
	arrive := sync.OnceFunc(func() { close(first) })
	wait := func(ctx context.Context) error {
		arrive()
		select {
		case <-resumed:
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	hook.Store(&wait)
	return first, func() {
		hook.Store(nil)
		close(resumed)
	}
}

// beginMove starts to move t-0 to the other log dir and returns its path.
func (b *testBroker) beginMove() (to string) {
	to = b.otherDir().Path()
	b.cluster.check(b.AlterLogDir("t", 0, to))
	return to
}

// awaitOnlyIn waits until t-0 is in the log dir at path, the metadata says so, and no other copy is left.
func (b *testBroker) awaitOnlyIn(path string) {
	b.cluster.t.Helper()
	b.cluster.await("the end of the move", func() bool {
		var copies []string
		for _, dir := range b.paths {
			for _, pattern := range []string{"t-0", "t-0.*-future"} {
				found, _ := filepath.Glob(filepath.Join(dir, pattern))
				copies = append(copies, found...)
			}
		}
		return b.partition().Log().Dir().Path() == path && slices.Equal(copies, []string{filepath.Join(path, "t-0")})
	})
	b.awaitRecorded()
}

// soleReplica returns a broker with two log dirs and the record a in t-0.
func soleReplica(t *testing.T) *testBroker {
	c := newCluster(t, 1, 2)
	c.createT(1)
	c.brokers[1].produce(isr.AcksAll, "a")
	return c.brokers[1]
}

// restartAsLeader starts a stopped broker and elects it.
func (b *testBroker) restartAsLeader() {
	b.cluster.elect(-1)
	b.start()
	b.cluster.elect(b.id, b.id)
}

func TestAppendsContinueWhileAMoveWaitsForAnAnswerThatNeverComes(t *testing.T) {
	b := soleReplica(t)
	reached, resume := pause(&b.afterAssign, errors.New("the outcome is unknown"))
	to := b.beginMove()
	<-reached
	b.produce(isr.AcksAll, "b")
	resume()
	b.awaitOnlyIn(to)
	b.awaitValues("a", "b")
}

func TestTheSourceStaysCurrentAfterARestartAlthoughTheMetadataNamesTheTarget(t *testing.T) {
	b := soleReplica(t)
	reached, resume := pause(&b.afterAssign, nil)
	to := b.beginMove()
	<-reached
	b.produce(isr.AcksAll, "b") // only the source has it
	b.stop()
	resume()
	b.restartAsLeader()
	b.awaitOnlyIn(to)
	b.awaitValues("a", "b")
}

func TestAnUnfinishedCopyIsNotServedWhenTheSourceIsMissing(t *testing.T) {
	b := soleReplica(t)
	reached, resume := pause(&b.afterAssign, nil)
	to := b.beginMove()
	<-reached
	b.produce(isr.AcksAll, "b")
	b.stop()
	resume()
	both := b.paths
	b.paths = []string{to}
	b.restartAsLeader()
	if _, err := b.Lookup("t", 0); err != ErrOffline {
		t.Errorf("without the source: %v", err)
	}
	b.stop()
	b.paths = both
	b.restartAsLeader()
	b.awaitOnlyIn(to)
	b.awaitValues("a", "b")
}

func TestACanceledMoveRecordsTheSourceAgain(t *testing.T) {
	b := soleReplica(t)
	from := b.partition().Log().Dir().Path()
	reached, resume := pause(&b.afterAssign, nil)
	b.beginMove()
	<-reached
	b.cluster.check(b.AlterLogDir("t", 0, from))
	resume()
	b.awaitOnlyIn(from)
}

// noPromotion is a disk on which no future log can be renamed.
type noPromotion struct{ segment.RealDisk }

func (d noPromotion) Rename(from, to string) error {
	if strings.HasSuffix(from, "-future") {
		return unix.ENOSPC
	}
	return d.RealDisk.Rename(from, to)
}

// The metadata names the target by then. An empty log must not be created there.
func TestAMovedReplicaIsNotRecreatedWhenItsLastStepFails(t *testing.T) {
	b := soleReplica(t)
	b.stop()
	b.disk = noPromotion{}
	b.restartAsLeader()
	p := b.partition()
	to := b.beginMove()
	b.cluster.await("the failure", func() bool { return p.Err() != nil })
	b.stop()
	b.disk = nil
	b.restartAsLeader()
	b.awaitOnlyIn(to)
	b.awaitValues("a")
}

func TestAMoveBeginsAgainWhenAFollowerHasTruncatedItsLog(t *testing.T) {
	c := newCluster(t, 2, 2)
	first, second := c.brokers[1], c.brokers[2]
	c.createT(1, 2)
	first.produce(isr.AcksAll, "a")
	second.stop()
	c.elect(1, 1)
	first.produce(isr.AcksAll, "lost")
	reached, resume := pause(&first.beforeAssign, nil)
	to := first.beginMove()
	<-reached // the copy is complete

	c.elect(-1)
	second.start()
	c.commit(&meta.PartitionChangeRecord{TopicID: topicT, Leader: 2, ISR: []int32{2}, LeaderRecoveryState: -1, Unclean: true})
	second.produce(isr.AcksAll, "b", "c")
	first.awaitValues("a", "b", "c")
	resume()
	first.awaitOnlyIn(to)
	second.produce(isr.AcksAll, "d")
	first.awaitValues("a", "b", "c", "d")
}

// corruptsCopy corrupts a future log just before it is promoted, and leaves the marker file that the scrubber would leave.
type corruptsCopy struct {
	segment.RealDisk
	// changesData is false if only the marker shows the corruption, as in a sealed segment, which recovery does not read.
	changesData bool
	// keepsCopy makes the deletion of the promoted copy fail.
	keepsCopy bool
}

func (d corruptsCopy) Rename(from, to string) error {
	if d.keepsCopy && strings.HasSuffix(to, "-delete") {
		return unix.EPERM
	}
	if strings.HasSuffix(from, "-future") {
		base := filepath.Join(from, "00000000000000000000")
		_ = os.WriteFile(base+".damaged", nil, 0o644)
		if content, err := os.ReadFile(base + ".log"); err == nil && d.changesData {
			copy(content[40:], "damage")
			_ = os.WriteFile(base+".log", content, 0o644)
		}
	}
	return d.RealDisk.Rename(from, to)
}

// moveAndRestart lets a move fail because of the disk, and restarts the broker. It returns the log dir of the original.
func moveAndRestart(t *testing.T, disk corruptsCopy) (b *testBroker, source string) {
	b = soleReplica(t)
	b.produce(isr.AcksAll, "b", "c")
	b.stop()
	b.disk = disk
	b.restartAsLeader()
	p := b.partition()
	source = p.Log().Dir().Path()
	b.beginMove()
	b.cluster.await("the refusal of the copy", func() bool { return p.Err() != nil })
	b.stop()
	b.disk = nil
	b.restartAsLeader()
	return b, source
}

func TestARestartServesTheOriginalOfACorruptCopy(t *testing.T) {
	for _, changesData := range []bool{false, true} {
		b, source := moveAndRestart(t, corruptsCopy{changesData: changesData})
		log := b.partition().Log()
		if got := valuesOf(log); !slices.Equal(got, []string{"a", "b", "c"}) || log.Dir().Path() != source {
			t.Errorf("serves %q from %s, and the original was in %s", got, log.Dir().Path(), source)
		}
	}
}

func TestARestartKeepsTheOriginalIfACorruptCopyCouldNotBeDeleted(t *testing.T) {
	_, source := moveAndRestart(t, corruptsCopy{keepsCopy: true})
	found, _ := filepath.Glob(filepath.Join(source, "t-0*"))
	if !slices.ContainsFunc(found, func(path string) bool { return !strings.HasSuffix(path, "-delete") }) {
		t.Errorf("the restart has deleted the intact original: %v", found)
	}
}
