package queuemodel

import (
	"math/rand/v2"
	"slices"
)

// roundSize is the number of neighboring seeds that have the same faults, and so can share a cluster.
const roundSize = 100

// faultsOf returns the faults of a seed's round.
func faultsOf(seed uint64) []fault {
	r := rand.New(rand.NewPCG(seed/roundSize, 1))
	faults := []fault{{crash: true, node: 1 + r.Int32N(3)}, {crash: r.IntN(2) == 0, node: r.Int32N(2) * (1 + r.Int32N(3))}}
	r.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
	return faults
}

// generator draws a history. Each has only some of the features and operations, so that those meet often.
type generator struct {
	*rand.Rand
	settings settings // after the steps so far
	lastID   int

	delays, schedules, ttls, transactions bool
	priorities, keys, filters, limits     bool
}

func oneOf[T any](g *generator, values ...T) T { return values[g.IntN(len(values))] }

func (g *generator) percent(p int) bool { return g.IntN(100) < p }

func generate(seed uint64) history {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0))}
	g.delays, g.schedules, g.ttls, g.transactions = g.percent(45), g.percent(20), g.percent(40), g.percent(35)
	g.priorities, g.keys, g.filters, g.limits = g.percent(35), g.percent(45), g.percent(25), g.percent(30)
	g.settings = settings{partitions: oneOf[int32](g, 1, 1, 1, 2)}
	for _, change := range g.changes() {
		change(&g.settings)
	}
	h := history{seed: seed, settings: g.settings}
	actions := g.actions()
	for i := range len(faultsOf(seed)) + 1 {
		if i > 0 {
			h.steps = append(h.steps, step{action: doFault, n: g.IntN(8)})
		}
		h.steps = append(h.steps, g.step(doSend))
		for range 10 + g.IntN(12) {
			h.steps = append(h.steps, g.step(oneOf(g, actions...)))
		}
	}
	for i := range h.steps {
		h.steps[i].index = i
	}
	return h
}

// changes returns a function for each setting that can be altered, which draws its value.
func (g *generator) changes() []func(*settings) {
	all := []func(*settings){
		func(s *settings) { s.attempts = oneOf(g, 2, 2, 3, 5) },
		func(s *settings) { s.lockMs = oneOf[int64](g, 1000, 1000, 15_000) },
		func(s *settings) { s.backoffMs = oneOf[int64](g, 0, 0, 100, 400) },
	}
	if g.ttls {
		all = append(all,
			func(s *settings) { s.ttlMs = oneOf[int64](g, 0, 0, 700, 3000) },
			func(s *settings) { s.expiredLetters = g.percent(50) })
	}
	if g.filters {
		all = append(all, func(s *settings) { s.filter = oneOf(g, "red", "red", "blue", "") })
	}
	if g.limits {
		all = append(all, func(s *settings) { s.maxBytes = oneOf[int64](g, 8000, 8000, 16_000, 0) })
	}
	if g.priorities || g.keys { // a queue cannot have both
		all = append(all, func(s *settings) {
			s.priorities = g.priorities && g.percent(75)
			s.ordered = g.keys && !s.priorities && g.percent(85)
		})
	}
	return all
}

// actions returns each action as often as its weight.
func (g *generator) actions() (all []action) {
	add := func(on bool, weight int, a action) {
		if on {
			all = append(all, slices.Repeat([]action{a}, weight)...)
		}
	}
	add(true, 9, doSend)
	add(true, 14, doReceive)
	add(true, 8, doAcknowledge)
	add(true, 5, doCount)
	add(g.percent(75), 3, doWait)
	add(g.percent(40), 2, doDisconnect)
	add(g.percent(30), 1, doPurge)
	add(g.percent(10), 1, doTrim)
	add(g.percent(50), 2, doAlter)
	add(true, 1, doList)
	add(g.percent(50), 3, doRedrive)
	add(g.delays || g.schedules, 2, doCancel)
	add(g.transactions, 3, doCommit)
	add(g.transactions, 2, doAbort)
	return all
}

func (g *generator) step(a action) step {
	s := step{action: a}
	switch a {
	case doSend:
		partition := g.Int32N(g.settings.partitions)
		for range 1 + g.IntN(4) {
			s.batch = append(s.batch, g.payload(partition))
		}
		s.transactional = g.transactions && g.percent(40)
	case doReceive:
		s.n, s.verdict = oneOf(g, 1, 1, 2, 3, 10), oneOf(g, 0, 0, 0, 0, accept, release, release, reject)
		if s.inSession = g.percent(50); s.inSession {
			s.partition, s.wholeBatches = g.Int32N(g.settings.partitions), g.percent(30)
		}
	case doAcknowledge:
		s.n, s.verdict = g.IntN(5), oneOf(g, accept, accept, release, release, reject, extend)
	case doWait:
		s.n = oneOf(g, 100, 400, 1100)
	case doCancel:
		s.n = 1 + g.IntN(4)
	case doRedrive, doDisconnect:
		s.n = g.IntN(3)
	case doAlter:
		changes := g.changes()
		for before := g.settings; g.settings == before; {
			oneOf(g, changes...)(&g.settings)
		}
		s.settings = g.settings
	case doCount, doList, doPurge, doTrim, doCommit, doAbort, doFault:
	}
	return s
}

func (g *generator) payload(partition int32) payload {
	g.lastID++
	p := payload{id: g.lastID, partition: partition, size: 20}
	if g.limits {
		p.size = 2000
	}
	if g.keys {
		p.key = oneOf(g, "a", "a", "b", "c", "")
	}
	if g.filters {
		p.color = oneOf(g, "red", "red", "blue")
	}
	if g.priorities {
		p.priority = oneOf(g, 0, 0, 1, 5, 9)
	}
	if g.ttls && g.percent(35) {
		p.ttlMs = oneOf[int64](g, 1, 300, 1500, distantMs)
	}
	if g.delays && g.percent(40) {
		p.delayMs = oneOf[int64](g, 50, 400, 1500, distantMs)
	}
	if g.schedules && g.percent(8) {
		p.delayMs, p.everyMs = oneOf[int64](g, 50, 400), oneOf[int64](g, frequentMs, distantMs)
	}
	return p
}
