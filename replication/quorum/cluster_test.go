package quorum

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/cryptotest"

	pb "go.etcd.io/raft/v3/raftpb"
)

// cluster steps real Cores in one goroutine, over a simulated network and simulated disks. It checks the safety rules
// after every event.
type cluster struct {
	t       testing.TB
	rand    *rand.Rand
	now     int
	nodes   []*simNode
	history *history
	logs    bytes.Buffer

	network  network
	slowness float64 // probability that a write or task is put off
	load     bool    // active leaders propose whenever they can
	padding  int     // of snapshots

	leaders  map[Epoch]raftID
	votes    map[[2]uint64]raftID // by voter and term
	lastTag  uint64
	rejected []uint64 // tags
	outcomes struct{ committed, unknown int }
}

type network struct {
	inFlight []packet
	loss     float64
	maxDelay int // ticks
	cut      map[[2]NodeID]bool
	// intercept, if set, sees each frame that is sent. It returns an extra delay in ticks, or -1 to drop the frame.
	intercept func(to NodeID, f frame) int
}

type packet struct {
	from NodeID
	due  int
	Frame
}

type simNode struct {
	cfg    Config
	disk   Stored
	core   *Core // nil while the node is down
	ledger *ledger

	writes       []Write
	tasks        []Task
	diskFrozen   bool
	tasksFrozen  bool
	expectedStop error
	onWrite      func(Write)

	waiting map[ProposalID]uint64 // tags; 0 for a membership change
}

// newCluster returns a cluster whose nodes are all down. The first nodes are the voters.
func newCluster(t *testing.T, seed uint64, voters, learners int) *cluster {
	cryptotest.SetGlobalRandom(t, seed)
	c := &cluster{
		t: t, rand: rand.New(rand.NewPCG(seed, 0)), history: newHistory(), network: network{cut: map[[2]NodeID]bool{}},
		leaders: map[Epoch]raftID{}, votes: map[[2]uint64]raftID{},
	}
	handler := slog.NewTextHandler(&c.logs, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Int("tick", c.now)
		}
		return a
	}})
	for id := range NodeID(voters + learners) {
		cfg := Config{NodeID: id, Voters: firstNodes(voters), Logger: slog.New(handler).With("on", id)}
		c.nodes = append(c.nodes, &simNode{cfg: cfg})
	}
	t.Cleanup(func() {
		if t.Failed() {
			lines := strings.Split(c.logs.String(), "\n")
			t.Logf("seed %d failed at tick %d; the log ends with:\n%s", seed, c.now, strings.Join(lines[max(0, len(lines)-40):], "\n"))
		}
	})
	return c
}

func firstNodes(n int) (ids []NodeID) {
	for id := range NodeID(n) {
		ids = append(ids, id)
	}
	return ids
}

// runningCluster returns a cluster that has settled with a few commits.
func runningCluster(t *testing.T, voters, learners int) *cluster {
	c := newCluster(t, 1, voters, learners)
	c.start(c.nodes...)
	c.commit(3)
	c.settle()
	return c
}

func (c *cluster) start(nodes ...*simNode) {
	for _, n := range nodes {
		core, err := NewCore(n.cfg, n.disk)
		if err != nil {
			c.t.Fatalf("start node %d: %v", n.cfg.NodeID, err)
		}
		n.core, n.ledger, n.waiting = core, &ledger{history: c.history, padding: c.padding}, map[ProposalID]uint64{}
		c.collect(n)
	}
}

// crash stops nodes. Only some of their unfinished writes reach the disk.
func (c *cluster) crash(nodes ...*simNode) {
	for _, n := range nodes {
		if !n.diskFrozen {
			n.persist(c.rand.IntN(len(n.writes) + 1))
		}
		n.core, n.writes, n.tasks = nil, nil, nil
	}
}

func (n *simNode) persist(count int) {
	for _, w := range n.writes[:count] {
		n.disk.Apply(w)
		if n.onWrite != nil {
			n.onWrite(w)
		}
	}
	n.writes = n.writes[count:]
}

func (c *cluster) isolate(n *simNode) {
	for _, o := range c.nodes {
		c.network.cut[[2]NodeID{n.cfg.NodeID, o.cfg.NodeID}] = true
		c.network.cut[[2]NodeID{o.cfg.NodeID, n.cfg.NodeID}] = true
	}
}

func (c *cluster) heal() { clear(c.network.cut) }

func (c *cluster) except(nodes ...*simNode) []*simNode {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(n *simNode) bool { return slices.Contains(nodes, n) })
}

func (c *cluster) up() []*simNode {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(n *simNode) bool { return n.core == nil || n.core.Err() != nil })
}

// collect takes a node's output and checks it.
func (c *cluster) collect(n *simNode) {
	out := n.core.Output()
	if err := n.core.Err(); err != nil && !errors.Is(err, n.expectedStop) {
		c.t.Fatalf("node %d stopped: %v", n.cfg.NodeID, err)
	}
	if n.ledger.violation != nil {
		c.t.Fatalf("node %d: %v", n.cfg.NodeID, n.ledger.violation)
	}
	if l := n.core.leader; l != nil {
		if other, ok := c.leaders[l.epoch]; ok && other != n.core.state.id {
			c.t.Fatalf("%v and %v both lead in epoch %d", other, n.core.state.id, l.epoch)
		}
		c.leaders[l.epoch] = n.core.state.id
	}
	n.writes, n.tasks = append(n.writes, out.Writes...), append(n.tasks, out.Tasks...)
	for _, f := range out.Frames {
		c.transmit(n, f)
	}
	for _, r := range out.Results {
		c.checkResult(n, r)
	}
}

func (c *cluster) checkResult(n *simNode, r Result) {
	tag, ok := n.waiting[r.ID]
	delete(n.waiting, r.ID)
	switch offset, applied := c.history.offsets[tag]; {
	case !ok:
		c.t.Fatalf("node %d reported %+v, for which nothing waits", n.cfg.NodeID, r)
	case errors.Is(r.Err, ErrUnknownOutcome):
		c.outcomes.unknown++
	case r.Err != nil || tag != 0 && (!applied || offset != r.BaseOffset) || n.ledger.state.End <= r.BaseOffset:
		c.t.Fatalf("node %d reported %+v for a batch that has offset %d (applied: %v)", n.cfg.NodeID, r, offset, applied)
	default:
		c.outcomes.committed++
	}
}

// checkPromise checks that the sender's disk holds what a message promises.
func (c *cluster) checkPromise(n *simNode, m raftBody) {
	disk, term := n.disk.state, Epoch(m.GetTerm())
	var holds bool
	switch t := m.GetType(); {
	case m.GetReject() || t != pb.MsgVote && t != pb.MsgVoteResp && t != pb.MsgAppResp:
		return
	case t == pb.MsgAppResp:
		holds = disk.snapshot.index+uint64(len(n.disk.batches)) >= m.GetIndex()
	default:
		candidate, key := raftID(m.GetFrom()), [2]uint64{m.GetFrom(), m.GetTerm()}
		if t == pb.MsgVoteResp {
			candidate = raftID(m.GetTo())
		}
		if other, ok := c.votes[key]; ok && other != candidate {
			c.t.Fatalf("node %d voted for %v and %v in term %d", n.cfg.NodeID, other, candidate, term)
		}
		c.votes[key], holds = candidate, disk.vote == candidate
	}
	if disk.term < term || disk.term == term && !holds {
		c.t.Fatalf("node %d sent %v with state %+v and %d batches on disk", n.cfg.NodeID, m.Message, disk, len(n.disk.batches))
	}
}

func (c *cluster) transmit(n *simNode, out Frame) {
	f, err := decodeFrame(out.Data)
	if err != nil {
		c.t.Fatalf("node %d sent a frame that is not valid: %v", n.cfg.NodeID, err)
	}
	if m, ok := f.body.(raftBody); ok {
		c.checkPromise(n, m)
	}
	net, delay := &c.network, 0
	if net.intercept != nil {
		delay = net.intercept(out.To, f)
	}
	if delay < 0 || c.rand.Float64() < net.loss {
		return
	}
	for again := true; again; again = c.rand.Float64() < net.loss/2 {
		net.inFlight = append(net.inFlight, packet{n.cfg.NodeID, c.now + delay + c.rand.IntN(net.maxDelay+1), out})
	}
}

func (c *cluster) deliver() {
	packets := c.network.inFlight
	c.network.inFlight = nil
	for _, p := range packets {
		if p.due > c.now {
			c.network.inFlight = append(c.network.inFlight, p)
		} else if int(p.To) < len(c.nodes) && c.nodes[p.To].core != nil && !c.network.cut[[2]NodeID{p.from, p.To}] {
			n := c.nodes[p.To]
			if err := n.core.Receive(p.Data); err != nil {
				c.t.Fatal(err)
			}
			c.collect(n)
		}
	}
}

func (c *cluster) work(n *simNode) {
	if len(n.writes) > 0 && !n.diskFrozen && c.rand.Float64() >= c.slowness {
		count := len(n.writes)
		if c.slowness > 0 {
			count = 1 + c.rand.IntN(count)
		}
		n.persist(count)
		n.core.Stored(count)
		c.collect(n)
	}
	for len(n.tasks) > 0 && !n.tasksFrozen && c.rand.Float64() >= c.slowness {
		t := n.tasks[0]
		n.tasks = n.tasks[1:]
		n.core.Applied(t.Run(n.ledger))
		c.collect(n)
	}
}

// propose proposes the next entry as the node's owner would: from its applied state, in the epoch that it was told.
func (c *cluster) propose(n *simNode) error {
	c.lastTag++
	id, err := n.core.Propose(n.ledger.leadership.Epoch, entryBatch(n.ledger.state.Entries, c.lastTag))
	if err == nil {
		n.waiting[id] = c.lastTag
	} else {
		c.rejected = append(c.rejected, c.lastTag)
	}
	c.collect(n)
	return err
}

func (c *cluster) remove(on *simNode, node NodeID) error {
	id, err := on.core.RemoveMember(node)
	if err == nil {
		on.waiting[id] = 0
	}
	c.collect(on)
	return err
}

// run advances time. A tick leaves room for two round trips.
func (c *cluster) run(ticks int) {
	for range ticks {
		c.now++
		for _, n := range c.up() {
			n.core.Tick()
			c.collect(n)
			if c.load && n.ledger.leadership.Active && len(n.waiting) == 0 {
				_ = c.propose(n)
			}
		}
		for range 4 {
			c.deliver()
			for _, n := range c.up() {
				c.work(n)
			}
		}
	}
}

// await runs until done reports true, and returns the number of ticks that took.
func (c *cluster) await(what string, limit int, done func() bool) (ticks int) {
	c.t.Helper()
	for ; !done(); ticks++ {
		if ticks == limit {
			c.t.Fatalf("%s: not within %d ticks\n%s", what, limit, c.describe())
		}
		c.run(1)
	}
	return ticks
}

func (c *cluster) describe() (s string) {
	for _, n := range c.up() {
		s += fmt.Sprintf("%v: %+v\n", n.core.state.id, n.core.Status())
	}
	return s
}

// leader returns the active leader with the highest epoch, or nil.
func (c *cluster) leader() (leader *simNode) {
	for _, n := range c.up() {
		if l := n.core.leadership; l.Active && (leader == nil || l.Epoch > leader.core.leadership.Epoch) {
			leader = n
		}
	}
	return leader
}

// commit runs under load until count more entries are committed.
func (c *cluster) commit(count uint64) {
	c.t.Helper()
	want := c.history.latest.Entries + count
	c.load = true
	c.await("commit", 1000+int(count)*10, func() bool { return c.history.latest.Entries >= want })
	c.load = false
}

// settle waits until every running node is a member in its configured role and has applied the leader's whole log.
func (c *cluster) settle() {
	c.t.Helper()
	c.await("settle", 2000, func() bool {
		leader := c.leader()
		return leader != nil && !slices.ContainsFunc(c.up(), func(n *simNode) bool {
			id, members := n.core.state.id, leader.core.members
			return !members.isMember(id) || slices.Contains(n.cfg.Voters, n.cfg.NodeID) && !members.isVoter(id) ||
				n.ledger.state.End != leader.core.Status().LogEndOffset || len(n.waiting)+len(n.writes)+len(n.tasks) > 0
		})
	})
	for _, tag := range c.rejected {
		if offset, ok := c.history.offsets[tag]; ok {
			c.t.Fatalf("a rejected batch was committed at offset %d", offset)
		}
	}
}

func (c *cluster) wantLog(text string) {
	c.t.Helper()
	if !strings.Contains(c.logs.String(), text) {
		c.t.Errorf("no node has logged %q", text)
	}
}
