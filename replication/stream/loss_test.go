package stream

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"millrace/net/peer"
	"millrace/net/runtest"
	"millrace/replication/isr"
)

func TestCopyContinuesAfterCutConnections(t *testing.T) {
	p := newPair(t, "none")
	x := p.useProxy(0)
	l, f := p.add(0)
	f.subscribe()
	for round := range int64(5) {
		p.awaitCopy(l, f)
		for range 20 {
			l.append(noise(50_000))
		}
		x.cut()
		runtest.Until(t, time.Minute, "both sides report the loss", func() bool { return p.leader.losses.Load() > round && p.follower.losses.Load() > round })
	}
	p.awaitCopy(l, f)
}

func TestSilenceInOneDirectionIsLostOnBothSides(t *testing.T) {
	runtest.SkipIfShort(t)
	for _, direction := range []string{"to leader", "to follower", "to leader with TLS"} {
		t.Run(direction, func(t *testing.T) {
			p := newPair(t, "none")
			if direction == "to leader with TLS" {
				p.useTLS()
			}
			p.shortenTicks()
			x := p.useProxy(0)
			l, f := p.add(0)
			f.subscribe()
			p.awaitCopy(l, f)
			drop := &x.dropToLeader
			if direction == "to follower" {
				drop = &x.dropToPeer
			}
			drop.Store(true)
			l.append(noise(100))
			runtest.Until(t, time.Minute, "both sides report the loss", func() bool { return p.leader.losses.Load() > 0 && p.follower.losses.Load() > 0 })
			drop.Store(false)
			x.cut()
			f.subscribe()
			p.awaitCopy(l, f)
		})
	}
}

func TestPauseOfThisProcessIsOneTick(t *testing.T) {
	var m waitMarker
	m.begin()
	if m.tick() != 1 || m.tick() != 2 {
		t.Fatal("a wait is not measured in ticks")
	}
	m.end()
	m.begin()
	if m.tick() != 1 {
		t.Fatal("a new wait continues the count")
	}
	m.end()
	if m.tick() != 0 {
		t.Fatal("a reader that is busy counts as silence")
	}
}

func TestDialingStopsWithoutSubscriptions(t *testing.T) {
	runtest.SkipIfShort(t)
	p := newPair(t, "none")
	p.dialAddr = listen(t, func(c net.Conn) { c.Close() })
	_, f := p.add(0)
	f.send(isr.Progress)
	s := p.follower.subscriberTo(leaderID)
	running := func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.running
	}
	if running() {
		t.Fatal("a progress report started dialing")
	}
	f.subscribe()
	runtest.Until(t, time.Minute, "dialing stops", func() bool { return !running() })
	if n := p.follower.dials.Load(); n < 2 || n > 20 {
		t.Fatalf("%d dials", n)
	}
}

// rawStream opens a stream to the leader by hand, and returns its tail and catch-up connections.
func (p *pair) rawStream(id uint64) (conns [2]*peer.Conn) {
	for i, purpose := range []peer.Purpose{peer.ReplicaTail, peer.ReplicaCatchUp} {
		c := must(peer.Dialer(nil).Dial(context.Background(), p.leaderAddr, identity(followerID), leaderID, purpose))
		p.t.Cleanup(func() { c.Close() })
		writeRecord(c, record{typ: helloRecord, streamID: id, creditBytes: 1 << 30})
		conns[i] = c
	}
	return conns
}

// writeRecord ignores errors, because the tests expect the other side to close the connection.
func writeRecord(w io.Writer, r record) { _, _ = w.Write(r.appendTo(nil)) }

func subscribeRecord(number uint64) record {
	m := isr.Message{Kind: isr.Subscribe, Subscription: isr.Subscription{Number: number}}
	return record{typ: messageRecord, lane: 1, partition: partitionID(0), message: m}
}

func awaitClosed(t *testing.T, c net.Conn) {
	t.Helper()
	_ = c.SetReadDeadline(time.Now().Add(time.Minute))
	if _, err := io.Copy(io.Discard, c); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatal("the connection is still open")
	}
}

func TestNewStreamReplacesTheOldOne(t *testing.T) {
	p := newPair(t, "none")
	p.leader.limits.tick = time.Hour
	l, _ := p.add(0)
	subscribed := func(number uint64) func() bool {
		return func() bool {
			l.mu.Lock()
			defer l.mu.Unlock()
			return l.sender != nil && l.subscription.Number == number
		}
	}
	old := p.rawStream(1)
	writeRecord(old[0], subscribeRecord(1))
	runtest.Until(t, time.Minute, "the first subscription is accepted", subscribed(1))
	writeRecord(p.rawStream(2)[0], subscribeRecord(2))
	runtest.Until(t, time.Minute, "the second subscription is accepted", subscribed(2))
	if n := p.leader.losses.Load(); n != 1 {
		t.Fatalf("%d losses were reported before the new stream's message", n)
	}
	awaitClosed(t, old[0])
	awaitClosed(t, old[1])
}

func TestFollowerThatDoesNotReadCannotHoldMemory(t *testing.T) {
	runtest.SkipIfShort(t)
	p := newPair(t, "none")
	p.shortenTicks()
	l, _ := p.add(0)
	l.append(make([]byte, 64<<20))
	conns := p.rawStream(1)
	writeRecord(conns[0], subscribeRecord(1))
	runtest.Until(t, time.Minute, "the leader gives up", func() bool {
		writeRecord(conns[0], record{typ: keepAliveRecord})
		writeRecord(conns[1], record{typ: keepAliveRecord})
		return p.leader.losses.Load() == 1 && l.held.Load() == 0
	})
}

func frameRecord(c codec, size, wireSize int) record {
	m := isr.Message{Kind: isr.Frame, Subscription: isr.Subscription{Number: 1}, EndOffset: 1}
	return record{typ: messageRecord, lane: 1, partition: partitionID(0), message: m, codec: c, size: size, wireSize: wireSize}
}

func encode(r record, batches ...byte) []byte { return append(r.appendTo(nil), batches...) }

func TestLeaderEndsAHostileStream(t *testing.T) {
	for name, input := range map[string][]byte{
		"unknown type":           {99, 0},
		"second hello":           encode(record{typ: helloRecord, creditBytes: 1}),
		"credit that is not due": encode(record{typ: creditRecord, lane: 1, creditBytes: 1}),
		"frame from a follower":  encode(frameRecord(codecNone, maxFrameBytes, maxFrameBytes)),
	} {
		t.Run(name, func(t *testing.T) {
			p := newPair(t, "none")
			p.leader.limits.tick = time.Hour
			conns := p.rawStream(1)
			must(conns[0].Write(input))
			awaitClosed(t, conns[0])
			awaitClosed(t, conns[1])
		})
	}
}

func TestFollowerEndsAHostileStream(t *testing.T) {
	bomb := zstdEncoder().EncodeAll(make([]byte, 2*maxCompressBytes), nil)
	full := encode(frameRecord(codecNone, 1000, 1000), make([]byte, 1000)...)
	for name, input := range map[string][]byte{
		"subscription from a leader": encode(subscribeRecord(1)),
		"corrupt s2":                 encode(frameRecord(codecS2, 100, 3), 100, 0xff, 0xff),
		"more than the stated size":  encode(frameRecord(codecZstd, 100_000, len(bomb)), bomb...),
		"stated size over the limit": encode(frameRecord(codecZstd, 2*maxCompressBytes, len(bomb)), bomb...),
		"frame without credit":       append(full, full...),
	} {
		t.Run(name, func(t *testing.T) {
			p := newPair(t, "none")
			p.follower.limits.tick, p.follower.limits.tailWindow = time.Hour, 1000
			var sent atomic.Bool
			p.dialAddr = listen(t, func(nc net.Conn) {
				defer nc.Close()
				if c, err := (peer.Acceptor{}).Accept(nc, identity(leaderID)); err == nil && c.Purpose == peer.ReplicaTail && !sent.Swap(true) {
					_, _ = c.Write(input)
				}
				_, _ = io.Copy(io.Discard, nc)
			})
			_, f := p.add(0)
			f.onAppend = func([]byte) { <-t.Context().Done() }
			f.subscribe()
			runtest.Until(t, time.Minute, "the follower ends the stream", func() bool { return p.follower.losses.Load() > 0 })
		})
	}
}
