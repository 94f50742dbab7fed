package balance

import "slices"

// leaderGraph says how preferred leaderships can pass between the brokers that take replicas, by their indexes.
type leaderGraph struct {
	leaders []int64
	// edges[a][b] holds the partitions that a leads and b follows, and some that a has led before.
	edges [][][]*partition
}

// evenLeaders reorders replicas until all brokers lead about as many partitions, if any is further from the mean than
// the tolerated fraction.
func (l *layout) evenLeaders(tolerated float64) {
	n := len(l.serving)
	g := leaderGraph{make([]int64, n), make([][][]*partition, n)}
	for i := range g.edges {
		g.edges[i] = make([][]*partition, n)
	}
	for _, p := range l.bySize {
		if p.preferred() >= 0 {
			g.add(p)
		}
	}
	leaders := gauge{n, func(i int) int64 { return g.leaders[i] }}
	for !leaders.within(leaders.band(tolerated, 0)) && leaders.even(leaders.band(target, 0), g.transfer) {
	}
}

// evenChangedLeaders is evenLeaders for a plan that must not touch further partitions.
func (l *layout) evenChangedLeaders() {
	for _, p := range l.bySize {
		p.pinned = !p.changed()
	}
	l.evenLeaders(target)
}

// preferred returns the index of the preferred leader's broker, or -1 if that broker takes no replicas.
func (p *partition) preferred() int { return p.places[0].broker.index }

func (g *leaderGraph) add(p *partition) {
	leader := p.preferred()
	g.leaders[leader]++
	for _, at := range p.places[1:] {
		if follower := at.broker.index; follower >= 0 && !p.pinned {
			g.edges[leader][follower] = append(g.edges[leader][follower], p)
		}
	}
}

// edge returns a partition that one broker leads and the other follows, or nil.
func (g *leaderGraph) edge(from, to int) *partition {
	for list := &g.edges[from][to]; len(*list) > 0; *list = (*list)[:len(*list)-1] {
		if p := (*list)[len(*list)-1]; p.preferred() == from {
			return p
		}
	}
	return nil
}

// transfer takes one leadership from a broker and gives one to another. If the two share no partition, it goes by the
// shortest chain of brokers that each gain one leadership and lose one.
func (g *leaderGraph) transfer(from, to int) bool {
	reachedBy := make([]*partition, len(g.leaders))
	for queue := []int{from}; len(queue) > 0; queue = queue[1:] {
		if reachedBy[to] = g.edge(queue[0], to); reachedBy[to] != nil {
			break
		}
		for next := range reachedBy {
			if next != from && reachedBy[next] == nil {
				if reachedBy[next] = g.edge(queue[0], next); reachedBy[next] != nil {
					queue = append(queue, next)
				}
			}
		}
	}
	if reachedBy[to] == nil {
		return false
	}
	for to != from {
		p := reachedBy[to]
		previous := p.preferred()
		i := slices.IndexFunc(p.places, func(at place) bool { return at.broker.index == to })
		p.places[0], p.places[i] = p.places[i], p.places[0]
		g.leaders[previous]--
		g.add(p)
		to = previous
	}
	return true
}
