package stream

import (
	"errors"
	"log/slog"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"millrace/net/handoff"
	"millrace/net/runtest"
	"millrace/replication/isr"
	"millrace/segment"
)

func TestFramesStayInOrderWhileSendersChangeConnections(t *testing.T) {
	p := newPair(t, "none")
	p.follower.limits.tailWindow, p.follower.limits.catchUpWindow = 64<<10, 2*frameBytes
	var leaders [8]*testLeader
	var followers [8]*testFollower
	var coldReads atomic.Int64
	for i := range leaders {
		leaders[i], followers[i] = p.add(i)
		leaders[i].beforeRead = func(_ int64, block bool) error {
			if block {
				coldReads.Add(1)
			} else if rand.N(3) == 0 {
				return segment.ErrWouldBlock
			}
			return nil
		}
		followers[i].dir, followers[i].onAppend = string(rune('a'+i%2)), followers[i].keep
		followers[i].subscribe()
	}
	for range 50 {
		for range 40 {
			leaders[rand.N(8)].append(noise(1 + rand.N(4000)))
		}
		i := rand.N(8)
		p.awaitCopy(leaders[i], followers[i])
	}
	for i := range leaders {
		p.awaitCopy(leaders[i], followers[i])
	}
	p.requireNoLoss()
	if coldReads.Load() == 0 {
		t.Fatal("no sender used the catch-up connection")
	}
}

func TestOffsetsTravelWithoutBatches(t *testing.T) {
	p := newPair(t, "none")
	l, f := p.add(0)
	f.subscribe()
	runtest.Until(t, time.Minute, "the empty first frame arrives", func() bool { return f.lastMessage().Kind == isr.Frame })
	l.append(noise(100))
	p.awaitCopy(l, f)
	l.update(func(o *Offsets) { o.HighWatermark = 1 })
	runtest.Until(t, time.Minute, "the high watermark arrives", func() bool { return f.lastMessage().HighWatermark == 1 })
	l.update(func(o *Offsets) { o.LogStartOffset = 1 })
	runtest.Until(t, time.Minute, "the log start offset arrives", func() bool { return f.lastMessage().LogStartOffset == 1 })
}

func TestOffsetsThatClientsWaitForAreSentAtOnce(t *testing.T) {
	p := newPair(t, "none")
	p.leader.limits.announceDelay = time.Hour
	l, f := p.add(0)
	f.subscribe()
	for range 3 {
		l.append(noise(100))
	}
	p.awaitCopy(l, f)
	l.update(func(o *Offsets) { o.HighWatermark, o.LogStartOffset = 1, 1 })
	runtest.Until(t, time.Minute, "the log start offset arrives", func() bool { return f.lastMessage().LogStartOffset == 1 })
	l.update(func(o *Offsets) { o.HighWatermark = 2 })
	l.update(func(o *Offsets) { o.FollowerReads = true })
	runtest.Until(t, time.Minute, "the delayed high watermark arrives", func() bool { return f.lastMessage().HighWatermark == 2 })
	l.update(func(o *Offsets) { o.HighWatermark = 3 })
	runtest.Until(t, time.Minute, "the next high watermark arrives", func() bool { return f.lastMessage().HighWatermark == 3 })
}

func TestARequestTakesOneFrameForEachBatchAndOneWriteEachWay(t *testing.T) {
	const partitions, requests = 16, 20
	p := newPair(t, "none")
	p.leader.limits.tick, p.follower.limits.tick, p.leader.limits.announceDelay = time.Hour, time.Hour, time.Hour
	replicas := map[*testLeader]*testFollower{}
	for i := range partitions {
		l, f := p.add(i)
		replicas[l], f.neverWaits = f, true
		f.subscribe()
		p.awaitCopy(l, f)
		f.frames.Store(0)
	}
	p.leader.counters.writes.Store(0)
	p.follower.counters.writes.Store(0)
	for range requests {
		scope := handoff.Begin()
		for l := range replicas {
			l.append(noise(1000))
		}
		scope.Wake()
		for l, f := range replicas {
			p.awaitCopy(l, f)
			l.update(func(o *Offsets) { o.HighWatermark = o.LogEndOffset })
		}
	}
	for _, f := range replicas {
		if frames, committed := f.frames.Load(), f.lastMessage().HighWatermark; frames != requests || committed != requests-1 {
			t.Errorf("%d batches took %d frames, and brought high watermark %d", requests, frames, committed)
		}
	}
	// The kernel may deliver a write in parts.
	sent, reported := p.leader.counters.writes.Load(), p.follower.counters.writes.Load()
	t.Logf("%d requests took %d writes of the leader and %d of the follower", requests, sent, reported)
	if max(sent, reported) > requests*3/2 {
		t.Error("too many writes")
	}
}

func TestRefusalsReachTheFollower(t *testing.T) {
	p := newPair(t, "none")
	_, ahead := p.add(0)
	ahead.end = 7
	ahead.subscribe()
	l, behind := p.add(1)
	l.append(noise(100))
	l.update(func(o *Offsets) { o.LogStartOffset = 1 })
	behind.subscribe()
	runtest.Until(t, time.Minute, "Diverged arrives", func() bool { return ahead.lastMessage().Kind == isr.Diverged })
	runtest.Until(t, time.Minute, "OutOfRange arrives", func() bool { return behind.lastMessage().Kind == isr.OutOfRange })
}

func TestMessagesForUnknownPartitionsAreDropped(t *testing.T) {
	p := newPair(t, "none")
	unknown, f := p.add(0)
	p.leader.replicas.Delete(unknown.id)
	f.subscribe()
	l, f := p.add(1)
	f.subscribe()
	p.awaitCopy(l, f)
	p.requireNoLoss()
}

func TestHungLogDirUsesOnlyItsOwnCredit(t *testing.T) {
	runtest.SkipIfShort(t)
	const window = 1 << 20
	p := newPair(t, "none")
	p.shortenTicks()
	p.follower.limits.tailWindow = window
	hung, hungFollower := p.add(0)
	disk := make(chan struct{})
	hungFollower.dir, hungFollower.onAppend = "hung", func(b []byte) { <-disk; hungFollower.keep(b) }
	hungFollower.subscribe()
	p.awaitCopy(hung, hungFollower)
	for range 64 {
		hung.append(noise(64 << 10))
	}
	runtest.Until(t, time.Minute, "the window is used up", func() bool { return p.leader.Stats().PayloadBytesSent > window-64*frameOverhead })

	l, f := p.add(1)
	f.subscribe()
	l.append(noise(100))
	p.awaitCopy(l, f)
	awaitKeepAlives(p, 2*silenceTicks)
	if sent := p.leader.Stats().PayloadBytesSent; sent > window+frameBytes+100 || hung.held.Load() != 0 {
		t.Fatalf("the leader sent %d bytes into a window of %d, and holds %d ranges", sent, window, hung.held.Load())
	}
	close(disk)
	p.awaitCopy(hung, hungFollower)
	p.requireNoLoss()
}

// awaitKeepAlives waits until the leader of an idle stream has sent n keep-alives, which takes about n ticks.
func awaitKeepAlives(p *pair, n int64) {
	before := p.leader.Stats().WireBytesSent
	runtest.Until(p.t, time.Minute, "keep-alives are sent", func() bool { return p.leader.Stats().WireBytesSent >= before+2*n })
}

func TestHungReadDelaysNoOtherPartition(t *testing.T) {
	runtest.SkipIfShort(t)
	p := newPair(t, "none")
	p.shortenTicks()
	hung, hungFollower := p.add(0)
	reading, disk := make(chan struct{}), make(chan struct{})
	hung.beforeRead = func(_ int64, block bool) error {
		if !block {
			return segment.ErrWouldBlock
		}
		close(reading)
		<-disk
		return nil
	}
	hung.append(noise(100))
	hungFollower.subscribe()
	<-reading

	tail, tailFollower := p.add(1)
	cold, coldFollower := p.add(2)
	cold.append(noise(100))
	cold.moveToFile(t)
	tail.append(noise(100))
	tailFollower.subscribe()
	coldFollower.subscribe()
	p.awaitCopy(tail, tailFollower)
	p.awaitCopy(cold, coldFollower)
	awaitKeepAlives(p, 2*silenceTicks)
	close(disk)
	p.awaitCopy(hung, hungFollower)
	p.requireNoLoss()
}

func TestBacklogDoesNotDelayTailsInTheSameLogDir(t *testing.T) {
	p := newPair(t, "none")
	p.follower.limits.catchUpWindow = frameBytes
	behind, slow := p.add(0)
	for range 16 {
		behind.append(noise(frameBytes / 4))
	}
	appending, proceed := make(chan struct{}, 16), make(chan struct{})
	slow.onAppend = func(b []byte) { appending <- struct{}{}; <-proceed; slow.keep(b) }
	slow.subscribe()
	<-appending
	l, f := p.add(1)
	f.subscribe()
	l.append(noise(100))
	p.awaitCopy(l, f)
	close(proceed)
	p.awaitCopy(behind, slow)
}

func TestFailedReadIsRetried(t *testing.T) {
	p := newPair(t, "none")
	l, f := p.add(0)
	var reads atomic.Int64
	l.beforeRead = func(int64, bool) error {
		if reads.Add(1) == 1 {
			return errors.New("too many open files")
		}
		return nil
	}
	l.append(noise(100))
	f.subscribe()
	p.awaitCopy(l, f)
	p.requireNoLoss()
}

func TestBatchLargerThanEveryLimit(t *testing.T) {
	runtest.SkipIfShort(t)
	p := newPair(t, "s2")
	p.follower.limits.tailWindow, p.follower.limits.catchUpWindow = 1000, 1000
	l, f := p.add(0)
	large := noise(2*maxPooledBytes + 1)
	l.append(large)
	l.moveToFile(t)
	f.subscribe()
	p.awaitCopy(l, f)
	l.append(large)
	l.append(noise(100))
	p.awaitCopy(l, f)
	p.requireNoLoss()
}

func TestRealLogIsCopiedFromFilesAndSlabs(t *testing.T) {
	runtest.SkipIfShort(t)
	t.Run("plaintext", func(t *testing.T) { copyRealLog(t, false) })
	t.Run("TLS", func(t *testing.T) { copyRealLog(t, true) })
}

func copyRealLog(t *testing.T, encrypted bool) {
	options := segment.DirOptions{Path: t.TempDir(), NodeID: 1, ClusterID: "test", SlabBytes: 32 << 20, JournalBytes: 8 << 20, Logger: slog.New(slog.DiscardHandler)}
	open := func() (*segment.Dir, *segment.Log) {
		d := must(segment.OpenDir(options))
		config := segment.LogConfig{SegmentBytes: 1 << 20, SegmentIndexBytes: 1 << 20, IndexIntervalBytes: 4096, SegmentMs: 1 << 60, RetentionMs: -1, RetentionBytes: -1}
		return d, must(d.OpenLog("topic", 0, segment.LogOptions{Config: config}))
	}
	d, log := open()
	t.Cleanup(func() { d.Close() })
	p := newPair(t, "none")
	if encrypted {
		p.useTLS()
	}
	l, f := p.add(0)
	produce := func() {
		for range 30 {
			b := logLines(100 << 10)
			b.SetBaseOffset(must(log.Append(b, 1)).BaseOffset)
			b.SetLeaderEpoch(1)
			l.update(func(o *Offsets) { l.data, o.LogEndOffset = append(l.data, b...), log.LogEndOffset() })
		}
	}
	produce()
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	d, log = open()
	l.log = log
	f.subscribe()
	p.awaitCopy(l, f)
	produce()
	p.awaitCopy(l, f)
	p.requireNoLoss()
}

func TestTenThousandSubscriptions(t *testing.T) {
	runtest.SkipIfShort(t)
	p := newPair(t, "auto")
	leaders, followers := make([]*testLeader, 10_000), make([]*testFollower, 10_000)
	for i := range leaders {
		leaders[i], followers[i] = p.add(i)
		leaders[i].append(noise(100))
	}
	for _, f := range followers {
		f.subscribe()
	}
	for i := range leaders {
		p.awaitCopy(leaders[i], followers[i])
	}
	before := p.leader.Stats().WireBytesSent
	awaitKeepAlives(p, 2)
	if sent := p.leader.Stats().WireBytesSent - before; sent > 64 {
		t.Fatalf("an idle stream sent %d bytes", sent)
	}
}

func TestOutboxKeepsTheNewestMessageOfEachPartition(t *testing.T) {
	var o outbox
	for i := range 100 {
		o.put(partitionID(i%2), isr.Message{Offset: int64(i)})
	}
	if got := o.take(nil); len(got) != 2 || got[0].message.Offset != 98 || got[1].message.Offset != 99 {
		t.Fatalf("took %+v", got)
	}
	o.put(partitionID(1), isr.Message{})
	if len(o.take(nil)) != 1 {
		t.Fatal("a message after take was lost")
	}
}

func TestPartitionsAndLanesTakeTurns(t *testing.T) {
	var c scheduler
	c.tail.windowBytes, c.tail.wake = 1<<30, newWriterSignal()
	for i, lane := range []uint8{1, 1, 2} {
		c.expectSubscription(lane)
		c.add(&Sender{partition: partitionID(i), notified: Offsets{LogEndOffset: 100}})
	}
	for i, want := range []int32{0, 2, 1, 2, 0, 2, 1} {
		turn, ok := c.next(&c.tail)
		if !ok || turn.sender.partition.Index != want {
			t.Fatalf("turn %d is not that of partition %d", i, want)
		}
		c.commit(turn, &record{message: isr.Message{Kind: isr.Frame, EndOffset: turn.offset + 1}, size: 100}, false)
	}
}

// repeater is a leader whose log is one batch over and over.
type repeater struct {
	*testLeader
	batch []byte
}

func (r *repeater) Read(dst []segment.Range, offset int64, _ int, _ bool) ([]segment.Range, int64, error) {
	return append(dst, segment.Range{Mem: r.batch, Len: len(r.batch)}), offset + 1, nil
}

// newRoundTrip returns a function that replicates one batch to each of 16 partitions.
func newRoundTrip(t testing.TB, batchBytes int) func() {
	p := newPair(t, "auto")
	var appended sync.WaitGroup
	var leaders [16]*testLeader
	for i := range leaders {
		l, f := p.add(i)
		f.onAppend, f.neverWaits = func([]byte) { appended.Done() }, true
		f.subscribe()
		p.awaitCopy(l, f)
		l.update(func(o *Offsets) {
			l.sender.Stop()
			l.sender = l.transport.StartSending(l.id, &repeater{l, noise(batchBytes)}, isr.Message{To: followerID, Subscription: l.subscription}, *o)
		})
		leaders[i] = l
	}
	return func() {
		appended.Add(len(leaders))
		for _, l := range leaders {
			l.update(func(o *Offsets) { o.LogEndOffset++ })
		}
		appended.Wait()
	}
}

func BenchmarkSixteenFrames(b *testing.B) {
	const batchBytes = 16 << 10
	roundTrip := newRoundTrip(b, batchBytes)
	b.SetBytes(16 * batchBytes)
	b.ReportAllocs()
	for b.Loop() {
		roundTrip()
	}
}

func TestFramesDoNotAllocate(t *testing.T) {
	allowed := 0.0
	if info, ok := debug.ReadBuildInfo(); ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		allowed = 12 // sync.Pool then drops a quarter of its buffers, and each new one takes two allocations
	}
	if n := testing.AllocsPerRun(200, newRoundTrip(t, 1000)); n > allowed {
		t.Fatalf("%v allocations for 16 frames", n)
	}
}
