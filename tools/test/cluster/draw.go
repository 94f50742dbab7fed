package cluster

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"
)

const (
	// The faults of a long round begin within onset, and then nothing changes for hold. The liveness check can fail only
	// in such a time, so hold exceeds progressLimit by more than the interval of the quiet topics.
	onset = 4 * time.Second
	hold  = progressLimit + 7*time.Second
	// longPause outlasts the request time-out of every client, and progressLimit after it.
	longPause = time.Minute + hold
	// shortRound is the time in which the faults of a short round begin. They last about as long as the cluster's
	// time-outs, so some end just before the cluster reacts and some just after.
	shortRound = 5 * time.Second
	// lateRestart is how long a node may stay down after the others have started. An election has given up on it by then.
	lateRestart = 8 * time.Second
	// repairGap separates two faults that exclude each other.
	repairGap = 300 * time.Millisecond
)

// weights has the relative frequency of each kind.
var weights = []struct {
	kind   kind
	weight int
}{
	{cutLinks, 14}, {kill, 7}, {stop, 3}, {pause, 3}, {powerLoss, 2},
	{frozenDisk, 6}, {slowDisk, 2}, {fullDisk, 3}, {failingDisk, 2}, {corruption, 3}, {wrongClock, 3}, {noDescriptors, 2},
	{balance, 1}, {drain, 2}, {maintenance, 1}, {reassignment, 2}, {voterChange, 2}, {election, 1}, {configChange, 1},
}

// choices is what a schedule is drawn from.
type choices struct {
	topologies []topology
	kinds      []kind
	workloads  []string // if empty, they are drawn too
	store      string   // the value of --store
}

// generator draws one schedule.
type generator struct {
	*rand.Rand
	choices  choices
	schedule schedule
	// round is the round that is being drawn.
	round round
}

// draw returns the schedule of a seed. It has one long round, and one or two short ones. Of five consecutive seeds, two
// found their cluster from bootstrap servers unless it is grown, two have a topic with two replicas, and two have work queues.
// Of four consecutive seeds, one has the target of a mirror and one its source. Of seven, three have a remote store.
// Of three, one has a schema registry, and one the workloads that delete records and topics.
func draw(seed uint64, c choices) schedule {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), choices: c}
	g.schedule = schedule{seed: seed, topology: oneOf(g, c.topologies...), metadataDisk: g.oneIn(3), consumerProtocol: g.oneIn(2)}
	g.drawWorkloads()
	rounds := []func(){g.drawLongRound, g.drawShortRound, g.drawShortRound}
	if g.oneIn(3) {
		rounds[0], rounds[1] = rounds[1], rounds[0]
	}
	for _, drawRound := range rounds[:2+g.IntN(2)] {
		g.addRound(drawRound)
	}
	if seed%5 <= 1 && !g.schedule.topology.grown {
		g.schedule.founding = g.drawFounding()
	}
	if c.store == allSchedules || c.store != noSchedules && seed%7 >= 4 {
		g.schedule.store = g.drawStore()
	}
	return g.schedule
}

func (g *generator) addRound(drawRound func()) {
	g.round = nil
	drawRound()
	slices.SortStableFunc(g.round, func(a, b fault) int { return cmp.Compare(a.start, b.start) })
	g.schedule.rounds = append(g.schedule.rounds, g.round)
}

func oneOf[T any](g *generator, values ...T) T { return values[g.IntN(len(values))] }

func (g *generator) oneIn(n int) bool { return g.IntN(n) == 0 }

// between returns a multiple of 100 ms in [least, most].
func (g *generator) between(least, most time.Duration) time.Duration {
	const step = 100 * time.Millisecond
	return least + step*time.Duration(g.Int64N(int64((most-least)/step)+1))
}

func (g *generator) anyNode() int32 { return oneOf(g, g.schedule.topology.all()...) }

func (g *generator) drawWorkloads() {
	libraries := oneOf(g, []string{librdkafka}, []string{librdkafka}, []string{franzGo}, []string{franzGo, librdkafka})
	others := []string{exactlyOnce, shareGroup, groupMembers, delayedMessages}
	g.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	g.schedule.workloads = slices.Concat(libraries, others[:1+g.IntN(2)], []string{emptyQueue})
	if class := g.schedule.seed % 5; class == 1 || class == 2 {
		g.schedule.workloads = append(g.schedule.workloads, twoReplicas)
	}
	if class := g.schedule.seed % 5; class == 0 || class == 3 {
		g.schedule.workloads = append(g.schedule.workloads, workQueue)
	}
	if g.schedule.seed%2 == 0 {
		g.schedule.workloads = append(g.schedule.workloads, cachedRecords)
	}
	if class := g.schedule.seed % 4; class == 1 || class == 2 {
		g.schedule.workloads = append(g.schedule.workloads, []string{mirrorTarget, mirrorSource}[class-1])
	}
	if g.schedule.seed%3 == 2 {
		g.schedule.workloads = append(g.schedule.workloads, schemaRegistry)
	}
	if g.schedule.seed%3 == 0 {
		g.schedule.workloads = append(g.schedule.workloads, compaction, retention, topicChurn)
	}
	if len(g.choices.workloads) > 0 {
		g.schedule.workloads = g.choices.workloads
	}
}

// drawKind returns one of the allowed kinds that accept likes, or any allowed kind if it likes none.
func (g *generator) drawKind(accept func(kind) bool) kind {
	var urn []kind
	for _, w := range weights {
		if slices.Contains(g.choices.kinds, w.kind) && accept(w.kind) {
			urn = append(urn, slices.Repeat([]kind{w.kind}, w.weight)...)
		}
	}
	if len(urn) == 0 {
		urn = g.choices.kinds
	}
	return oneOf(g, urn...)
}

func changesLeaders(k kind) bool {
	return k == stop || k == kill || k == maintenance || k == reassignment
}
func anyKind(kind) bool     { return true }
func isLasting(k kind) bool { return !k.isCommand() && k != corruption }

// drawLongRound draws faults that stay. Most of them have one victim, so that the others still have to serve.
func (g *generator) drawLongRound() {
	node, end := g.anyNode(), onset+hold
	first := g.newFault(g.drawKind(isLasting), node, g.between(time.Second, onset), end)
	if first.kind == pause && g.oneIn(5) {
		first.victims[0].end = onset + longPause
	}
	if first.kind.endsProcess() && g.oneIn(2) {
		first.start = time.Second
		g.addVictims(&first, onset-first.start)
	}
	g.add(first)
	if first.disk == metadataDisk { // the fault shows only when the metadata changes
		g.add(g.newFault(g.drawKind(changesLeaders), g.anyNode(), onset, onset))
	}
	for range g.IntN(4) {
		start := g.between(0, onset-time.Second)
		switch g.IntN(5) {
		case 0, 1:
			g.add(g.newFault(g.drawKind(anyKind), node, start, end))
		case 2:
			g.add(g.newFault(g.drawKind(anyKind), g.anyNode(), start, end))
		default:
			g.add(g.newFault(g.drawKind(anyKind), g.anyNode(), start, g.between(start, onset)))
		}
	}
}

// drawShortRound draws faults that come and go. Half of the rounds have an outage of all nodes.
func (g *generator) drawShortRound() {
	if k := g.drawKind(kind.endsProcess); k.endsProcess() && g.oneIn(2) {
		g.drawOutage(k)
	}
	for range 3 + g.IntN(4) {
		start := g.between(0, shortRound)
		g.add(g.newFault(g.drawKind(anyKind), g.anyNode(), start, start+g.between(0, oneOf(g, time.Second, 3*time.Second, 7*time.Second))))
	}
}

// drawOutage ends all nodes. One may have been stopped a little earlier, and one may return late.
func (g *generator) drawOutage(k kind) {
	start := g.between(2*time.Second, 3*time.Second)
	f := g.newFault(k, g.anyNode(), start, start+g.between(0, time.Second))
	if f.damage == undamaged && g.oneIn(2) {
		g.drawDamage(&f, flippedBit, flippedBit, rollback)
	}
	g.addVictims(&f, time.Second)
	if g.oneIn(2) {
		f.victims[1].end = start + lateRestart
	}
	last := f.victims[len(f.victims)-1]
	if slices.Contains(g.choices.kinds, stop) && g.oneIn(3) {
		f.victims = f.victims[:len(f.victims)-1]
		g.add(fault{kind: stop, start: start - g.between(200*time.Millisecond, time.Second), victims: []victim{last}})
	}
	g.add(f)
}

// addVictims extends a fault to all other nodes, in random order. They return within the given time.
func (g *generator) addVictims(f *fault, within time.Duration) {
	others := without(g.schedule.topology.all(), f.node())
	for _, i := range g.Perm(len(others)) {
		f.victims = append(f.victims, victim{others[i], f.start + g.between(0, within)})
	}
}

func (g *generator) newFault(k kind, node int32, start, end time.Duration) fault {
	f := fault{kind: k, start: start, victims: []victim{{node, end}}, seed: g.Uint64()}
	switch k {
	case cutLinks:
		f.cuts, f.cutMode = g.drawCuts(node), cutMode{reject: g.oneIn(3), onlyDialed: g.oneIn(3)}
	case kill, stop, powerLoss:
		if g.oneIn(2) {
			g.drawDamage(&f, flippedBit, removedFile, rollback, wipe, wipe)
		}
	case corruption:
		g.drawDamage(&f, flippedBit, flippedBit, removedFile)
	case frozenDisk, slowDisk, fullDisk, failingDisk:
		f.disk = g.drawDisk(dataDisk, metadataDisk)
	case wrongClock:
		f.clockOffset = g.drawClockOffset()
	case drain:
		f.victims[0].node = g.schedule.topology.nodes
	}
	return f
}

func (g *generator) drawClockOffset() time.Duration {
	return oneOf[time.Duration](g, 240, 240, 240, 9000, 1, -1, -240) * time.Hour
}

func (g *generator) drawDisk(among ...diskChoice) diskChoice {
	if !g.schedule.metadataDisk {
		return allDisks
	}
	return oneOf(g, among...)
}

// drawDamage adds damage to a fault, unless that would exceed what the cluster promises to survive.
func (g *generator) drawDamage(f *fault, among ...damage) {
	damaged := *f
	damaged.damage, damaged.disk = oneOf(g, among...), g.drawDisk(dataDisk, metadataDisk, allDisks)
	if damaged.damage == rollback {
		damaged.copyAge = min(f.start, g.between(500*time.Millisecond, 2*time.Second))
	}
	if g.isSurvivable(damaged) {
		*f = damaged
	}
}

// drawCuts returns links of a node, or now and then any links. nil stands for the links to the node's followers.
func (g *generator) drawCuts(node int32) (cuts []link) {
	t := g.schedule.topology
	peers := without(t.all(), node)
	switch g.IntN(8) {
	case 0, 1:
		if node >= t.firstBroker {
			return nil
		}
	case 2, 3:
		peers = []int32{oneOf(g, peers...)}
	case 4:
		if node != 1 {
			peers = []int32{1}
		}
	case 5:
		for len(cuts) == 0 || !g.oneIn(3) {
			from := g.anyNode()
			cuts = append(cuts, link{from, oneOf(g, without(t.all(), from)...)})
		}
		return cuts
	}
	direction := oneOf(g, "out", "in", "both", "both")
	for _, peer := range peers {
		if direction != "in" {
			cuts = append(cuts, link{node, peer})
		}
		if direction != "out" {
			cuts = append(cuts, link{peer, node})
		}
	}
	return cuts
}

// add adds a fault to the round, unless it does not fit.
func (g *generator) add(f fault) {
	switch {
	case f.kind == corruption && f.damage == undamaged:
	case f.kind == drain && len(g.schedule.topology.brokers()) == replicationFactor:
	case f.kind == maintenance && f.node() < g.schedule.topology.firstBroker:
	case !g.isSurvivable(f) || slices.ContainsFunc(g.round, f.conflictsWith):
	default:
		g.round = append(g.round, f)
		if f.damage == wipe && slices.Contains(g.choices.kinds, wrongClock) && g.oneIn(3) { // a new machine
			g.add(g.newFault(wrongClock, f.node(), f.start, f.victims[0].end+lateRestart))
		}
	}
}

// isSurvivable reports whether the cluster promises to lose nothing if f is added. Only one node's copy may be damaged
// until the cluster is in sync again, and latent damage may never be repaired. A change of the voters may leave two,
// of which neither may lose its copy. A topic with two replicas may have its only copy on any node. Two clocks that are
// equally wrong may be a majority, whose time the cluster takes.
func (g *generator) isSurvivable(f fault) bool {
	agrees := func(other fault) bool {
		return other.kind == wrongClock && other.clockOffset == f.clockOffset && other.node() != f.node()
	}
	if f.kind == wrongClock && slices.ContainsFunc(g.round, agrees) {
		return false
	}
	if f.damage == undamaged && f.kind != voterChange {
		return true
	}
	if f.damage != undamaged && slices.Contains(g.schedule.workloads, twoReplicas) {
		return false
	}
	if g.schedule.hasLatentDamage() || f.damage.isLatent() && g.schedule.duration > 0 { // the node would count as sick for the rest of a long run
		return false
	}
	return !slices.ContainsFunc(g.round, func(other fault) bool {
		return other.kind == voterChange || other.damage != undamaged && (f.kind == voterChange || other.node() != f.node())
	})
}

// conflictsWith reports whether two faults need the same part of a node at the same time.
func (f fault) conflictsWith(other fault) bool {
	if f.kind.isCommand() {
		return f.kind == other.kind
	}
	exclusive := f.kind.usesProcess() && other.kind.usesProcess() || f.usesDisk() && other.usesDisk() || f.kind == wrongClock && other.kind == wrongClock
	for _, a := range f.victims {
		for _, b := range other.victims {
			if exclusive && a.node == b.node && f.start-f.copyAge < b.end+repairGap && other.start-other.copyAge < a.end+repairGap {
				return true
			}
		}
	}
	return false
}
