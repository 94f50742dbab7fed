package replication

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"millrace/replication/election"
	"millrace/replication/isr"
	"millrace/segment"
	"millrace/segment/batch"
	"millrace/segment/segmenttest"
)

func TestFollowersGetTheLeadersBytesAndServeThem(t *testing.T) {
	for _, d := range []isr.Durability{isr.Flush, isr.Replicated, isr.Async} {
		t.Run(fmt.Sprint(d), func(t *testing.T) {
			c := newCluster(t, d, nil)
			leader := c.leader()
			var results []result
			for i := range 300 {
				acks := []isr.Acks{isr.AcksLeader, isr.AcksAll}[i%2]
				results = append(results, start(t, leader, record(t, strings.Repeat("v", i*7)), acks))
			}
			for _, r := range results {
				must(t, r.await(t))
			}
			c.awaitIdentical()
			follower := c.broker(2)
			must(t, follower.CheckFollowerRead(0))
			if got, want := readableBytes(t, follower.Partition, 0), len(contents(t, leader)); got != want {
				t.Errorf("a consumer reads %d of %d bytes from a follower", got, want)
			}
			if s := follower.node.Stats(); s.Followers != 1 || s.Stream.PayloadBytesReceived == 0 {
				t.Errorf("follower's stats %+v", s)
			}
			report, _ := follower.LogReport(election.LogQuery{})
			if report.EndOffset != 300 || report.LastEpoch != 0 || report.BrokerEpoch != follower.epoch {
				t.Errorf("report %+v", report)
			}
		})
	}
}

func TestOnlyDurabilityFlushWaitsForAFollowersDisk(t *testing.T) {
	for _, d := range []isr.Durability{isr.Flush, isr.Replicated} {
		disk := segmenttest.NewDisk()
		c := newCluster(t, d, func(id int32, o *segment.DirOptions) {
			if id == 3 {
				o.Disk = disk
			}
		})
		t.Cleanup(disk.Resume)
		produce(t, c.leader(), isr.AcksAll, "first")
		disk.Hold()
		all := start(t, c.leader(), record(t, "a"), isr.AcksAll)
		produce(t, c.leader(), isr.AcksLeader, "b")
		if d == isr.Flush {
			all.wantPending(t)
			disk.Resume()
		}
		must(t, all.await(t))
		disk.Resume()
		c.awaitIdentical()
	}
}

// The job of an acknowledged dead letter may be deleted, although it has long been on disk.
func TestADeadLetterIsAcknowledgedOnlyWhenEveryDiskHasIt(t *testing.T) {
	for _, d := range []isr.Durability{isr.Replicated, isr.Async} {
		disks := map[int32]*segmenttest.Disk{}
		c := newCluster(t, d, func(id int32, o *segment.DirOptions) {
			disks[id] = segmenttest.NewDisk()
			o.Disk = disks[id]
		})
		cfg := logConfig(d)
		cfg.DeadLetters = true
		for id, disk := range disks {
			t.Cleanup(disk.Resume)
			c.broker(id).Log().SetConfig(cfg)
		}
		p := c.leader()
		produce(t, p, isr.AcksAll, "first")
		for id, disk := range disks {
			c.awaitIdentical()
			disk.Hold()
			r := make(result, 1)
			must(t, retry(p, func() (segment.AppendInfo, error) {
				return p.AppendAsLeader(record(t, "letter"), segment.TxnRules{FromBroker: true}, isr.AcksAll, r, 0)
			}))
			select {
			case err := <-r:
				t.Fatalf("durability %d: the wait has ended with %v before node %d has flushed", d, err, id)
			case <-time.After(50 * time.Millisecond):
			}
			disk.Resume()
			must(t, r.await(t))
		}
	}
}

func TestAFollowerLeavesTheISRAndRejoins(t *testing.T) {
	c := newCluster(t, isr.Flush, nil)
	produce(t, c.leader(), isr.AcksAll, "a")
	stopped := c.stop(3)
	produce(t, c.leader(), isr.AcksAll, "b", "c")
	c.awaitISR(1, 2)
	c.proposals.await(t, `members=2 reason="follower's stream was lost"`)
	c.restart(stopped)
	c.awaitISR(1, 2, 3)
	c.awaitIdentical()
	if s := c.leader().node.Stats(); s.ISRShrinks != 1 || s.ISRExpands != 1 || s.UnderReplicated != 0 {
		t.Errorf("stats %+v", s)
	}
}

func TestAFormerLeaderTruncatesWhatWasNotCommitted(t *testing.T) {
	c := newCluster(t, isr.Flush, nil)
	produce(t, c.leader(), isr.AcksAll, "committed")
	c.awaitIdentical()
	// The followers learn of the election first, so they do not get the next records.
	old := c.brokers[1].Swap(nil)
	c.fence(old)
	produce(t, old.Partition, isr.AcksLeader, "lost", "lost too")
	waiting := start(t, old.Partition, record(t, "never acknowledged"), isr.AcksAll)
	produce(t, c.leader(), isr.AcksAll, "new")
	truncations := old.Truncations()

	c.brokers[1].Store(old)
	c.decide(func() election.Decision { return election.Decision{} })
	wantErr(t, waiting.await(t), isr.ErrNotLeader)
	c.awaitIdentical()
	old.log.await(t, `level=INFO msg="truncated the log" partition=t-0 offset=1 old_log_start_offset=0 old_log_end_offset=4`)
	_, err := old.BeginSwap(truncations)
	wantErr(t, err, ErrLogTruncated)

	c.restart(c.stop(1))
	c.awaitISR(1, 2, 3)
	produce(t, c.leader(), isr.AcksAll, "last")
	c.awaitIdentical()
}

func TestAnUncleanElectionIsLoggedAsALossOfCommittedRecords(t *testing.T) {
	c := newCluster(t, isr.Flush, nil)
	produce(t, c.leader(), isr.AcksAll, "a")
	behind := c.stop(3)
	c.fence(behind)
	produce(t, c.leader(), isr.AcksAll, "b", "c")
	c.elect(isr.NoLeader, 1)
	c.restart(behind)
	c.decide(func() election.Decision {
		return election.Decision{Records: []election.Record{election.PartitionChange{ID: testPartitionID, Leader: 3, ISR: []int32{3}, Unclean: true}}}
	})
	c.awaitISR(1, 2, 3)
	c.awaitIdentical()
	c.broker(1).log.await(t, `level=ERROR msg="truncated the log"`)
	c.broker(1).log.await(t, "committed_offsets_removed=2")
}

func TestFollowersAdoptTheLogStartOffset(t *testing.T) {
	c := newCluster(t, isr.Flush, nil)
	leader := c.leader()
	produce(t, leader, isr.AcksAll, "a")
	behind := c.stop(3)
	c.fence(behind)
	produce(t, leader, isr.AcksAll, "b", "c", "d")
	start, err := leader.DeleteRecords(3)
	must(t, err)
	low, err := leader.AwaitLowWatermark(testContext(t), start)
	if followerStart := c.broker(2).LogStartOffset(); err != nil || low != 3 || followerStart != 3 {
		t.Fatalf("low watermark %d, follower's log start offset %d, error %v", low, followerStart, err)
	}

	behind = c.restart(behind)
	c.awaitISR(1, 2, 3)
	c.awaitIdentical()
	behind.log.await(t, `level=INFO msg="discarded the log`)
}

func TestAFollowerCatchesUpOnJournaledRecords(t *testing.T) {
	c := newCluster(t, isr.Flush, func(_ int32, o *segment.DirOptions) { o.Commit = "journal" })
	behind := c.stop(3)
	c.fence(behind)
	for range 40 {
		produce(t, c.leader(), isr.AcksAll, strings.Repeat("v", 10_000))
	}
	c.restart(behind)
	c.awaitISR(1, 2, 3)
	c.awaitIdentical()
}

func TestABatchOfTenMegabytesIsReplicated(t *testing.T) {
	c := newCluster(t, isr.Flush, nil)
	value := make([]byte, 10<<20)
	rand.Read(value)
	produce(t, c.leader(), isr.AcksAll, "before", string(value), "after")
	c.awaitIdentical()
}

func TestLeaderAndFollowerMoveToOtherLogDirs(t *testing.T) {
	c := newCluster(t, isr.Flush, nil)
	leader, follower := c.leader(), c.broker(2).Partition
	produce(t, leader, isr.AcksAll, "a")
	move(t, leader)
	produce(t, leader, isr.AcksAll, "b")

	target := openDir(t, segment.DirOptions{})
	swap, err := follower.BeginSwap(follower.Truncations())
	must(t, err)
	r := start(t, leader, record(t, "during the swap"), isr.AcksAll)
	copyLog(t, follower, target)
	r.wantPending(t)
	_, err = swap.Finish(target, logConfig(isr.Flush))
	must(t, err)
	must(t, r.await(t))
	c.awaitIdentical()
}

// The leader remembers the follower's last subscription, and ignores those with lower numbers.
func TestAReplicaThatIsCreatedAgainInOneProcessIsAccepted(t *testing.T) {
	c := newCluster(t, isr.Flush, nil)
	produce(t, c.leader(), isr.AcksAll, "a")
	b := *c.broker(3)
	b.mu.Lock()
	b.replica.NumberSubscriptionsAfter(1 << 30)
	b.mu.Unlock()
	c.elect(1, 1, 2, 3)
	produce(t, c.leader(), isr.AcksAll, "b")
	must(t, Delete([]*Partition{b.Partition})[0])
	produce(t, c.leader(), isr.AcksAll, "c")
	c.awaitISR(1, 2)

	var err error
	b.Partition, err = b.node.Open(b.Log().Dir(), "t", testTopicID, 0, logConfig(isr.Flush))
	must(t, err)
	c.brokers[3].Store(&b)
	c.decide(func() election.Decision { return election.Decision{} })
	c.awaitISR(1, 2, 3)
	c.awaitIdentical()
}

func TestACorruptBatchIsLoggedAndNotAppended(t *testing.T) {
	c := newCluster(t, isr.Flush, nil)
	follower, b := c.broker(2), record(t, "a")
	b[len(b)-1] ^= 1
	_, err := follower.appendAsFollower(&isr.Message{EndOffset: 1}, b)
	wantErr(t, err, batch.ErrCorrupt)
	follower.log.await(t, `level=ERROR msg="refused a corrupt batch from the leader"`)
	if end := follower.LogEndOffset(); end != 0 {
		t.Errorf("log end offset %d", end)
	}
}

func TestAFrameWithRecordsOfALaterLeaderIsNotAppended(t *testing.T) {
	p, w := openAlone(t, ledBy(2, 3, 1, 2)), batch.NewBuilder()
	w.LeaderEpoch = 4
	w.Add(1, nil, []byte("v"))
	b, err := w.Build(nil)
	must(t, err)
	_, err = p.appendAsFollower(&isr.Message{Subscription: isr.Subscription{LeaderEpoch: 3}, EndOffset: 1}, b)
	wantErr(t, err, errStaleFrame)
	if end := p.LogEndOffset(); end != 0 {
		t.Errorf("log end offset %d", end)
	}
}

func TestADamagedFollowerCopiesItsLogAgain(t *testing.T) {
	c := newCluster(t, isr.Flush, nil)
	produce(t, c.leader(), isr.AcksAll, "a", "rotten", "c")
	c.awaitIdentical()
	stopped := c.stop(3)
	dir := stopped.Log().Dir()
	must(t, dir.Close())
	path := filepath.Join(dir.Path(), "t-0", "00000000000000000000.log")
	data, err := os.ReadFile(path)
	must(t, err)
	must(t, os.WriteFile(path, bytes.Replace(data, []byte("rotten"), []byte("ROTTEN"), 1), 0o644))
	must(t, os.Remove(filepath.Join(dir.Path(), ".millrace_stopped")))
	must(t, os.Remove(filepath.Join(dir.Path(), "recovery-point-offset-checkpoint")))

	restarted := c.start(3, openDir(t, segment.DirOptions{Path: dir.Path()}))
	restarted.log.await(t, `reason="the log is damaged"`)
	c.awaitISR(1, 2, 3)
	c.awaitIdentical()
	if restarted.Log().Damaged() {
		t.Error("the log is still damaged")
	}
}

// Producers append to whichever broker leads, while the leadership goes round.
func TestNoAcknowledgedRecordIsLostWhileTheLeaderChanges(t *testing.T) {
	c := newCluster(t, isr.Flush, nil)
	var acknowledged sync.Map // value by offset
	for round := range int32(12) {
		p, first := c.leader(), make(chan struct{})
		awaitPartition(t, p, func() bool { return p.Role() == isr.Leader })
		var producers sync.WaitGroup
		var once sync.Once
		for producer := range 4 {
			producers.Go(func() {
				for i := 0; ; i++ {
					value, r := fmt.Sprintf("<%d %d %d>", round, producer, i), make(result, 1)
					var info segment.AppendInfo
					err := retry(p, func() (_ segment.AppendInfo, err error) {
						info, err = p.AppendAsLeader(record(t, value), segment.TxnRules{}, isr.AcksAll, r, 0)
						return info, err
					})
					if err != nil || <-r != nil {
						return
					}
					acknowledged.Store(info.BaseOffset, value)
					once.Do(func() { close(first) })
				}
			})
		}
		<-first
		c.elect((round+1)%3+1, 1, 2, 3)
		producers.Wait()
	}
	produce(t, c.leader(), isr.AcksAll, "last")
	c.awaitIdentical()
	committed := segment.BatchOptions{Offset: c.leader().LogStartOffset(), UpTo: c.leader().HighWatermark()}
	must(t, c.leader().Batches(committed, func(b batch.Batch) error {
		if value, ok := acknowledged.LoadAndDelete(b.BaseOffset()); ok && !strings.Contains(string(b), value.(string)) {
			t.Errorf("offset %d was acknowledged for %s, but holds %q", b.BaseOffset(), value, b)
		}
		return nil
	}))
	for offset, value := range acknowledged.Range {
		t.Errorf("%s at offset %d is missing", value, offset)
	}
}

func TestAFollowerRestartsItsLogWhileItsBrokerRestoresOthers(t *testing.T) {
	c := newCluster(t, isr.Flush, nil)
	behind := c.stop(3)
	c.fence(behind)
	produce(t, c.leader(), isr.AcksAll, "a", "b")
	_, err := c.leader().DeleteRecords(2)
	must(t, err)
	c.elect(isr.NoLeader, 1, 2)
	must(t, c.restart(behind).node.repairs.restoreSlots.Acquire(t.Context(), maxRestores))
	c.elect(1, 1, 2)
	c.awaitISR(1, 2, 3)
}
