package replicationtest

import (
	"cmp"
	"container/heap"
	"fmt"
	"math"
	"runtime/debug"
	"slices"
	"strings"
	"time"
	"unsafe"

	"millrace/replication/election"
	"millrace/replication/isr"
)

// The exhaustive check takes the place of the simulation's scheduler. Instead of drawing the next step, it tries every step that is
// possible, saves the world in order to come back to it, and skips the worlds that it has seen before.
//
// A step is an event that is waiting (a message arrives, a log operation or a flush ends, the controller handles a request), or an
// action of the environment. Time stands still, except in the action that lets all timers expire. Periodic work is left out: a
// broker sends a heartbeat only when it needs something, and the environment fences it. Every broker believes that its lease is
// valid, so a replaced leader goes on serving.

// budget is how often the environment may still do each thing.
type budget struct {
	records, crashes, lostDisks, trims, compactions, fullDisks, cleanElections, uncleanElections int8
	// An isolated broker reaches nobody and is fenced. A cut link is between two brokers.
	isolations, cutLinks int8
	// checkpoints counts the crashes after which the replica still knows its high watermark.
	checkpoints int8
	// otherKeys counts the records that do not have the key of the first one.
	otherKeys int8
	// timeouts counts how often time passes while events are waiting. Otherwise it may always pass.
	timeouts int8
	// reorderings counts the steps that go before the oldest waiting event. With anyOrder, all interleavings are explored.
	reorderings int8
}

const anyOrder = math.MaxInt8

// within reports whether b allows nothing that the other budget does not.
func (b budget) within(other budget) bool {
	type counts = [unsafe.Sizeof(b)]int8
	for i, n := range (*counts)(unsafe.Pointer(&b)) {
		if n > (*counts)(unsafe.Pointer(&other))[i] {
			return false
		}
	}
	return true
}

func (b budget) String() string {
	text := strings.ReplaceAll(strings.Trim(fmt.Sprintf("%+v", plainBudget(b)), "{}"), fmt.Sprint(anyOrder), "any")
	return strings.Join(slices.DeleteFunc(strings.Fields(text), func(s string) bool { return strings.HasSuffix(s, ":0") }), " ")
}

type plainBudget budget

// step is one way in which an exploration can go on.
type step struct {
	name   string
	broker isr.BrokerID // whom it concerns, or 0
	left   budget       // afterwards
	run    func()
}

type explorer struct {
	*world
	hasher *hasher
	saver  *saver
	// seen has, by the hash of a world, the budgets with which it has been explored.
	seen    map[uint64][]budget
	path    []step
	records int8 // of the first budget
}

// explore returns the number of states that it has visited, and the first violation with the steps that lead to it.
func explore(s scenario, b budget, h hooks) (states int, err error) {
	h.standing = func(s *isr.Standing) { *s = isr.Current }
	x := &explorer{world: newWorld(s, nil, h), hasher: newHasher(), saver: newSaver(), seen: map[uint64][]budget{}, records: b.records}
	for _, n := range x.nodes {
		n.process.clock = isr.Clock{MaxStep: math.MaxInt64}
	}
	if s.storage == compacted { // a compacted log without a committed record is always copied again
		_ = x.leader(0).produce("a0", isr.AcksAll)
	}
	x.runEvents()
	x.take(x.passTime)
	x.runEvents()
	first := x.saver.save(x.world)
	x.search(b)
	if x.violation == nil {
		return len(x.seen), nil
	}
	var trace strings.Builder
	err = x.violation
	first.restore()
	x.replay(b, &trace)
	return len(x.seen), fmt.Errorf("%w\n%s", err, &trace)
}

// search explores all that can follow. It leaves the steps to a violation in x.path.
func (x *explorer) search(left budget) {
	if left.reorderings == 0 {
		x.runEvents()
	}
	events := x.waitingEvents()
	hash := x.hasher.hash(x.world, x.inCanonicalOrder(events, left))
	before := x.seen[hash]
	if slices.ContainsFunc(before, left.within) || x.violation != nil {
		return
	}
	x.seen[hash] = append(slices.DeleteFunc(before, func(b budget) bool { return b.within(left) }), left)
	var here snapshot
	steps := x.steps(events, left)
	if len(steps) > 1 || len(events) == 0 {
		here = x.saver.save(x.world)
	}
	if before == nil && len(events) == 0 {
		x.guard(x.checkRecovery)
	}
	for _, s := range steps {
		if x.violation != nil {
			return
		}
		here.restore()
		x.path = append(x.path, s)
		x.take(s.run)
		x.search(s.left)
		if x.violation == nil {
			x.path = x.path[:len(x.path)-1]
		}
	}
}

// replay repeats the steps of x.path, and describes them.
func (x *explorer) replay(left budget, trace *strings.Builder) {
	x.trace = trace
	for _, taken := range x.path {
		steps := x.steps(x.waitingEvents(), left)
		i := slices.IndexFunc(steps, func(s step) bool { return s.name == taken.name && s.broker == taken.broker })
		fmt.Fprintf(trace, "> %s (%d)\n", taken.name, taken.broker)
		x.take(steps[i].run)
		if left = taken.left; left.reorderings == 0 {
			x.runEvents()
		}
	}
	if x.violation == nil {
		fmt.Fprintln(trace, "> the faults end")
		x.guard(x.checkRecovery)
	}
}

// guard turns a panic, such as a failed invariant, into a violation.
func (x *explorer) guard(f func()) {
	defer func() {
		if p := recover(); p != nil {
			x.violate(ErrProtocol, "panic: %v\n%s", p, debug.Stack())
		}
	}()
	f()
}

// take runs a step, and then lets the brokers send the heartbeats that they need.
func (x *explorer) take(run func()) {
	x.guard(run)
	x.queue = slices.DeleteFunc(x.queue, func(e *event) bool { return e.kind == "" || e.receiver != nil && e.receiver.ended() })
	for _, n := range x.nodes {
		for peer, c := range x.network.connections[n.id] { // forget what has no effect any more, so that more states are equal
			if c != nil && c.state != connected {
				x.network.connections[n.id][peer] = nil
			}
		}
		if p := n.process; p != nil && p.replicas[0] != nil {
			p.replicas[0].log.highWatermark = 0
		}
		if p := n.process; p != nil && x.needsHeartbeat(p) {
			x.take(p.heartbeat)
		}
	}
}

func (x *explorer) needsHeartbeat(p *process) bool {
	b, _ := x.controller.image.Broker(p.id)
	onItsDisk := x.partition(0).Directories[p.id-1] == p.disk.id
	if p.config != nil && b.Status == election.Active && onItsDisk && p.applied == len(x.controller.log) {
		return false
	}
	talksToController := func(e *event) bool {
		return e.from == p.id && e.to == controllerID || e.from == controllerID && e.to == p.id
	}
	return x.network.connected(p.id, controllerID) && !slices.ContainsFunc(x.queue, talksToController)
}

func bySequence(a, b *event) int { return cmp.Compare(a.sequence, b.sequence) }

func byLabel(a, b *event) int {
	return cmp.Or(cmp.Compare(a.to, b.to), cmp.Compare(a.from, b.from), cmp.Compare(a.kind, b.kind))
}

func (x *explorer) isDue(e *event) bool { return e.kind != timerEvent || e.at <= x.now }

// waitingEvents returns the events that need no time to pass, the oldest first.
func (x *explorer) waitingEvents() []*event {
	events := slices.DeleteFunc(slices.Clone(x.queue), func(e *event) bool { return !x.isDue(e) })
	slices.SortFunc(events, bySequence)
	return events
}

func (x *explorer) inCanonicalOrder(events []*event, left budget) []*event {
	if left.reorderings == anyOrder {
		return slices.SortedStableFunc(slices.Values(events), byLabel)
	}
	return events
}

func (x *explorer) runEvent(e *event) {
	x.queue = slices.DeleteFunc(x.queue, func(other *event) bool { return other == e })
	heap.Init(&x.queue)
	e.run()
}

// runEvents runs the oldest event until none is waiting.
func (x *explorer) runEvents() {
	for n := 0; x.violation == nil; n++ {
		var oldest *event
		for _, e := range x.queue {
			if x.isDue(e) && (oldest == nil || e.sequence < oldest.sequence) {
				oldest = e
			}
		}
		if oldest == nil {
			return
		}
		x.take(func() { x.runEvent(oldest) })
		if n == 10_000 {
			x.violate(ErrNotIdle, "the events do not end")
		}
	}
}

// passTime lets more time pass than any timer takes. The brokers send no periodic heartbeats here, so it restarts their sessions.
func (x *explorer) passTime() {
	x.now += time.Hour
	for _, n := range x.nodes {
		x.controller.active.Backdate(n.id, x.now, 0)
	}
	x.controller.carryOut(x.controller.active.Tick(&x.controller.image, x.now))
	for _, n := range x.nodes {
		n.deliver(x.network.superviseConnections)
	}
}

// steps returns what can happen next.
func (x *explorer) steps(events []*event, left budget) (steps []step) {
	for i, e := range events {
		if slices.ContainsFunc(events[:i], func(earlier *event) bool { return byLabel(earlier, e) == 0 }) {
			continue
		}
		steps = append(steps, step{e.kind + " from " + string('0'+e.from), e.to, left, func() { x.runEvent(e) }})
		if i == 0 && left.reorderings != anyOrder {
			left.reorderings--
		}
	}
	offer := func(name string, broker isr.BrokerID, count *int8, run func()) {
		if count == nil {
			steps = append(steps, step{name, broker, left, run})
		} else if *count > 0 {
			*count--
			steps = append(steps, step{name, broker, left, run})
			*count++
		}
	}
	for _, n := range x.nodes {
		x.offerForNode(n, &left, offer)
	}
	c, p := &x.controller, x.partition(0)
	if p.Leader == isr.NoLeader {
		offer("unclean election", 0, &left.uncleanElections, x.electUnclean)
	} else if p.Leader != p.Replicas[0] && slices.Contains(p.ISR, p.Replicas[0]) {
		offer("preferred election", 0, &left.cleanElections, func() { c.carryOut(c.active.RestorePreferredLeaders(&c.image, x.now, 1)) })
	}
	if x.network.blocked != [maxBrokers + 1][maxBrokers + 1]bool{} {
		offer("links are restored", 0, nil, x.network.unblockAll)
	}
	if len(events) == 0 {
		offer("time passes", 0, nil, x.passTime)
	} else {
		offer("time passes", 0, &left.timeouts, x.passTime)
	}
	return steps
}

func (x *explorer) offerForNode(n *node, left *budget, offer func(string, isr.BrokerID, *int8, func())) {
	if n.process == nil {
		offer("start", n.id, nil, func() { x.start(n) })
		offer("start with an empty disk", n.id, &left.lostDisks, func() { n.wipe(); x.start(n) })
		return
	}
	r := n.process.replicas[0]
	offer("crash", n.id, &left.crashes, n.kill)
	if r != nil && left.crashes > 0 && min(r.machine.HighWatermark(), r.log.durable) > r.log.start {
		left.crashes--
		offer("crash after a checkpoint", n.id, &left.checkpoints, func() {
			r.log.highWatermark = min(r.machine.HighWatermark(), r.log.durable)
			n.kill()
		})
		left.crashes++
	}
	offer("isolated", n.id, &left.isolations, func() {
		n.fenceWrongly()
		for peer := range isr.BrokerID(x.brokers + 1) {
			x.cut(n.id, peer)
		}
	})
	for peer := n.id + 1; int(peer) <= x.brokers; peer++ {
		offer("cut off from "+string('0'+peer), n.id, &left.cutLinks, func() { x.cut(n.id, peer) })
	}
	if r == nil {
		return
	}
	if _, _, err := r.machine.CheckAppend(isr.AcksAll); err == nil && !r.diskFull() {
		number := string(rune('1' + x.records - left.records))
		offer("produce a"+number, n.id, &left.records, func() { _ = r.produce("a"+number, isr.AcksAll) })
		if 0 < left.records && left.records < x.records {
			left.records--
			offer("produce b"+number, n.id, &left.otherKeys, func() { _ = r.produce("b"+number, isr.AcksAll) })
			left.records++
		}
	}
	committed := r.machine.HighWatermark()
	for offset := r.log.start + 1; offset <= committed && r.machine.Role() == isr.Leader; offset++ {
		offer("trim to "+string(rune('0'+offset)), n.id, &left.trims, func() { r.deleteRecords(offset) })
	}
	if x.compactionRemovesRecords(r) {
		offer("compact", n.id, &left.compactions, r.compact)
	}
	if end := r.log.LogEndOffset(); end > r.log.start && !r.diskFull() {
		offer("disk is full", n.id, &left.fullDisks, n.fillDiskWithRecords)
	}
}

func (x *explorer) compactionRemovesRecords(r *replica) bool {
	end := min(r.machine.HighWatermark(), r.log.durable)
	for offset := r.log.start; offset < end; offset++ {
		if rec := r.log.at(offset); rec != gap && r.log.replaced(offset, rec, end) {
			return true
		}
	}
	return false
}

func (x *explorer) cut(a, b isr.BrokerID) {
	x.network.blocked[a][b], x.network.blocked[b][a] = a != b, a != b
}

func (x *explorer) start(n *node) {
	if n.process == nil {
		n.start()
		n.process.clock = isr.Clock{MaxStep: math.MaxInt64}
	}
}

func (x *explorer) electUnclean() {
	c := &x.controller
	d, _ := c.active.ElectUnclean(&c.image, x.now, partitionID(0)) // it fails if no replica runs
	c.carryOut(d)
}

// checkRecovery ends the faults. The cluster must then commit a record without help, and its replicas must agree.
func (x *explorer) checkRecovery() {
	x.take(func() {
		x.network.unblockAll()
		for _, n := range x.nodes {
			x.start(n)
		}
	})
	x.settle()
	leader := x.leader(0)
	if x.violation == nil {
		x.checkIdentical(0)
		x.take(func() { x.freeDisks(0) })
		x.runEvents()
		if err := leader.produce("z", isr.AcksAll); err != nil {
			x.violate(ErrNoProgress, "the leader refuses a record: %v", err)
		}
		x.settle()
	}
}

// settle is world.settle with the explorer's time.
func (x *explorer) settle() {
	for round := 0; x.violation == nil; round++ {
		x.runEvents()
		switch problem := x.unsettled(0); {
		case problem == "":
			return
		case round == 8:
			x.violate(ErrNoProgress, "%s", problem)
		}
		x.take(func() {
			x.freeDisks(0)
			x.passTime()
		})
	}
}
