package stream

import (
	"sync/atomic"
	"testing"
	"time"

	"millrace/net/runtest"
	"millrace/segment/batch"
)

func TestCodecsCompressOnlyUncompressedBatches(t *testing.T) {
	plain := logLines(100 << 10)
	// Level 0 only stores, so the stream could shrink this batch if it tried.
	compressed := must(batch.Recompress(nil, plain, batch.Gzip, 0, 1<<20))
	for _, c := range []struct {
		name, setting string
		batch         []byte
		shrinks       bool
	}{
		{"none", "none", plain, false}, {"s2", "s2", plain, true}, {"zstd", "zstd", plain, true},
		{"compressed by the producer", "zstd", compressed, false}, {"noise", "s2", noise(100 << 10), false},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := newPair(t, c.setting)
			l, f := p.add(0)
			for i := range 12 {
				l.append(c.batch)
				if i == 6 {
					l.moveToFile(t)
				}
			}
			f.subscribe()
			p.awaitCopy(l, f)
			l.append(c.batch)
			p.awaitCopy(l, f)
			s := p.follower.Stats()
			if s.PayloadBytesReceived != int64(len(l.data)) || c.shrinks != (s.WireBytesReceived < s.PayloadBytesReceived/2) {
				t.Fatalf("%+v for %d bytes", s, len(l.data))
			}
		})
	}
}

// saturate gives the follower an endless log to copy, and returns a function that reports the codec in use.
func saturate(p *pair, onAppend func([]byte)) func() codec {
	l, f := p.add(0)
	f.onAppend = onAppend
	f.subscribe()
	p.awaitCopy(l, f)
	l.update(func(o *Offsets) {
		l.sender.replica = &repeater{l, logLines(frameBytes)}
		o.LogEndOffset = 1 << 40
	})
	s := p.leader.streamTo(followerID)
	return func() codec {
		return codec(max(s.tail.compressor.currentCodec.Load(), s.catchUp.compressor.currentCodec.Load()))
	}
}

func TestAutoDoublesThePayloadOfALimitedLink(t *testing.T) {
	runtest.SkipUnlessLong(t)
	const bytesPerSecond = 20_000_000 / 8 // slow enough for a busy machine with the race detector
	p := newPair(t, "auto")
	p.follower.limits.tailWindow = 2 * frameBytes // less than the socket buffers hold, so the leader never blocks
	p.useProxy(bytesPerSecond)
	saturate(p, func([]byte) {})
	since, before := time.Now(), p.follower.Stats()
	runtest.Until(t, time.Minute, "the payload is twice the link's rate for a second", func() bool {
		elapsed, now := time.Since(since), p.follower.Stats()
		if elapsed < time.Second {
			return false
		}
		rate := float64(now.PayloadBytesReceived-before.PayloadBytesReceived) / elapsed.Seconds()
		since, before = time.Now(), now
		return rate >= 2*bytesPerSecond
	})
	p.requireNoLoss()
}

func TestAutoStaysOffOnLoopback(t *testing.T) {
	runtest.SkipUnlessLong(t)
	for name, pause := range map[string]time.Duration{"fast follower": 0, "slow follower": 5 * time.Millisecond} {
		t.Run(name, func(t *testing.T) {
			p := newPair(t, "auto")
			var frames atomic.Int64
			inUse := saturate(p, func([]byte) { frames.Add(1); time.Sleep(pause) })
			end := time.Now().Add(3 * stepUpPeriods * defaultLimits.tick)
			runtest.Until(t, time.Minute, "several periods have passed", func() bool {
				if c := inUse(); c != codecNone {
					t.Fatalf("%v after %d frames", c, frames.Load())
				}
				return time.Now().After(end) && frames.Load() > 100
			})
		})
	}
}

func TestCodecSelector(t *testing.T) {
	const period = time.Second
	var s codecSelector
	expect := func(periods int, starved, compressing time.Duration, want codec) {
		t.Helper()
		for range periods {
			s.observe(period, starved, compressing)
		}
		if s.codec != want {
			t.Fatalf("chose %v, want %v", s.codec, want)
		}
	}
	expect(10, period/2, 0, codecNone) // busy, but not saturated
	expect(1, period, 0, codecNone)
	expect(1, 0, 0, codecNone)
	expect(1, 2*period, 0, codecNone) // one report for two periods
	expect(1, 0, 0, codecS2)
	expect(10, period, period/2, codecS2) // no CPU to spare for zstd
	expect(1, period, period/10, codecZstd)
	expect(stepDownPeriods-1, 0, 0, codecZstd)
	expect(1, 0, 0, codecS2)
	expect(stepDownPeriods, 0, 0, codecNone)
}
