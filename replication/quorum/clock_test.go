package quorum

import (
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"millrace/net/wait"
)

// pacedCluster runs each Core of a cluster with a clock, as Node.loop does, in steps of a millisecond.
type pacedCluster struct {
	*cluster
	time    time.Time
	clocks  map[*simNode]*clock
	offsets map[*simNode]time.Duration // of each node's grid
	paused  map[*simNode]bool
	wakeups map[*simNode]int
	// longestGap is the longest time between two heartbeats to node watched.
	watched     NodeID
	heartbeatAt time.Time
	longestGap  time.Duration
}

// newPacedCluster returns three voters and a learner that have become steady. Their grids differ by multiples of offset.
func newPacedCluster(t *testing.T, offset time.Duration) *pacedCluster {
	p := &pacedCluster{
		cluster: runningCluster(t, 3, 1), time: time.Unix(1e9, 0), watched: 3,
		clocks: map[*simNode]*clock{}, offsets: map[*simNode]time.Duration{}, paused: map[*simNode]bool{}, wakeups: map[*simNode]int{},
	}
	for i, n := range p.nodes {
		p.offsets[n] = time.Duration(i) * offset
		p.clocks[n] = &clock{pace: paceTick, lastTickDueAt: p.timeOn(n).Add(-time.Duration(3*i) * time.Millisecond)}
	}
	p.network.intercept = func(to NodeID, f frame) int {
		if m, ok := f.body.(raftBody); ok && m.GetType() == pb.MsgHeartbeat && to == p.watched {
			p.longestGap, p.heartbeatAt = max(p.longestGap, p.time.Sub(p.heartbeatAt)), p.time
		}
		return 0
	}
	p.pass(2 * time.Second)
	clear(p.wakeups)
	p.longestGap = 0
	return p
}

func (p *pacedCluster) timeOn(n *simNode) time.Time { return p.time.Add(p.offsets[n]) }

// pass lets time pass. The timer of a node that resumes comes before the frames that have waited for it.
func (p *pacedCluster) pass(d time.Duration) {
	for end := p.time.Add(d); p.time.Before(end); p.time = p.time.Add(time.Millisecond) {
		packets := p.network.inFlight
		p.network.inFlight = nil
		for _, n := range p.up() {
			k, now := p.clocks[n], p.timeOn(n)
			if !p.paused[n] && !k.wakeAt.IsZero() && !now.Before(k.wakeAt) {
				p.wakeups[n]++
				k.advance(n.core, now)
				p.collect(n)
			}
			for _, packet := range packets {
				if packet.To == n.cfg.NodeID {
					p.receive(n, packet)
				}
			}
			if !p.paused[n] {
				p.work(n)
				k.plan(n.core, now)
			}
		}
	}
}

func (p *pacedCluster) receive(n *simNode, packet packet) {
	if p.paused[n] {
		p.network.inFlight = append(p.network.inFlight, packet)
		return
	}
	if p.network.cut[[2]NodeID{packet.from, packet.To}] {
		return
	}
	k, now := p.clocks[n], p.timeOn(n)
	k.plan(n.core, now)
	k.beforeEvent(n.core, now)
	if err := n.core.Receive(packet.Data); err != nil {
		p.t.Fatal(err)
	}
	p.collect(n)
}

// until returns how long it takes for done to report true.
func (p *pacedCluster) until(what string, limit time.Duration, done func() bool) (took time.Duration) {
	p.t.Helper()
	for ; !done(); took += time.Millisecond {
		if took > limit {
			p.t.Fatalf("%s: not within %v\n%s", what, limit, p.describe())
		}
		p.pass(time.Millisecond)
	}
	return took
}

func TestASteadyQuorumWakesOnlyOnTheGrid(t *testing.T) {
	const period = 12 * time.Second // includes the empty entry of an idle leader
	for _, offset := range []time.Duration{0, time.Millisecond, 67 * time.Millisecond, 115 * time.Millisecond} {
		p := newPacedCluster(t, offset)
		leader := p.leader()
		epoch, before := leader.core.leadership.Epoch, leader.core.now
		p.pass(period)
		for _, n := range p.nodes {
			if want := int(period / wait.GridInterval); p.wakeups[n] > want || n.core.leadership.Epoch != epoch {
				t.Errorf("offset %v: node %d woke %d times and is in epoch %d, want %d and %d",
					offset, n.cfg.NodeID, p.wakeups[n], n.core.leadership.Epoch, want, epoch)
			}
		}
		if p.longestGap > wait.GridInterval {
			t.Errorf("offset %v: %v between two heartbeats", offset, p.longestGap)
		}
		if lost := toTicks(period) - (leader.core.now - before); max(lost, -lost) > gridTicks {
			t.Errorf("offset %v: the leader has lost %d ticks", offset, lost)
		}
	}
}

func TestASteadyQuorumNoticesSilenceWithinTheElectionTimeout(t *testing.T) {
	const shortest = electionTicks * TickInterval
	p := newPacedCluster(t, 0)
	for i := range 20 {
		p.pass(time.Duration(i) * 13 * time.Millisecond)
		old := p.leader()
		p.isolate(old)
		heartbeatAt := p.heartbeatAt
		for _, n := range p.except(old, p.nodes[p.watched]) {
			p.until("give up on the leader", 2*shortest, func() bool { return n.core.leadership.Leader != old.cfg.NodeID })
			if silence := p.time.Sub(heartbeatAt); silence < shortest-TickInterval || silence > 2*shortest+TickInterval {
				t.Errorf("a follower gave up on the leader after %v", silence)
			}
		}
		p.until("step down", 2*shortest, func() bool { return old.core.leader == nil })
		p.heal()
		p.pass(3 * time.Second)
	}
}

func TestAPauseOfASteadyNodeIsNotTheSilenceOfOthers(t *testing.T) {
	p := newPacedCluster(t, 0)
	want := p.leader().core.leadership
	follower := p.except(p.leader())[0]
	for pause := 200 * time.Millisecond; pause < 1500*time.Millisecond; pause += 83 * time.Millisecond {
		for _, nodes := range [][]*simNode{{follower}, p.nodes} {
			// The worst moment is after the follower's own wake-up and before the heartbeat.
			woken := p.wakeups[follower]
			p.until("wake", time.Second, func() bool { return p.wakeups[follower] > woken })
			for _, n := range nodes {
				p.paused[n] = true
			}
			p.pass(pause)
			clear(p.paused)
			for range 130 {
				p.pass(10 * time.Millisecond)
				if got := follower.core.leadership; got.Leader != want.Leader || got.Epoch != want.Epoch {
					t.Fatalf("after a pause of %d nodes for %v, the leadership is %+v", len(nodes), pause, got)
				}
			}
		}
	}
}
