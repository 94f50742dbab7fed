package leader

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/feature/mirror/source"
	"millrace/net/wait"
)

const (
	// lanesPerBroker lets transfers overlap each other and the appends, which matters most with a long round trip.
	lanesPerBroker = 4
	// maxLanes is the number of lanes beyond which a mirror has only one for each broker of its source.
	maxLanes = 24
	// The router asks for metadata at most every minRouteInterval, and at least every maxRouteInterval.
	minRouteInterval = 100 * time.Millisecond
	maxRouteInterval = 10 * time.Second
)

// routeBackoff gives the pauses while a partition has no leader, or the source does not answer.
var routeBackoff = wait.Backoff{First: minRouteInterval, Max: 2 * time.Second}

type laneKey struct{ broker, number int32 }

// assignment is a term with its partition on the source.
type assignment struct {
	term    *term
	topicID [16]byte
	epoch   int32 // of the source's leader
}

// router owns the lanes of a mirror.
type router struct {
	*mirror
	source *source.Cluster
	lanes  map[laneKey]*lane
}

var errNoLeader = errors.New("the partition has no leader on the source")

// route keeps the copying terms in the lanes to their leaders.
func (m *mirror) route() {
	r := router{mirror: m, lanes: map[laneKey]*lane{}}
	for failures := 0; ; {
		terms := slices.DeleteFunc(m.currentTerms(), func(t *term) bool { return !t.is(copying) })
		var again <-chan time.Time
		switch {
		case len(terms) == 0:
			r.setLanes(nil)
		case r.place(terms):
			failures, again = 0, wait.NextTick(maxRouteInterval)
		default:
			failures, again = failures+1, time.After(routeBackoff.Delay(failures))
		}
		if len(terms) > 0 && !wait.Sleep(m.ctx.Done(), routeBackoff.Delay(max(failures-1, 0))) {
			return
		}
		select {
		case <-m.reroute:
		case <-again:
		case <-m.ctx.Done():
			return
		}
	}
}

// place reports whether each term has a lane now.
func (r *router) place(terms []*term) (complete bool) {
	if current := r.service.opts.Source(*r.link.Load()); current != r.source {
		r.setLanes(nil)
		r.source = current
	}
	names := map[string]bool{}
	for _, t := range terms {
		names[t.replica.Topic] = true
	}
	metadata, err := r.source.Metadata(r.ctx, slices.Collect(maps.Keys(names)))
	if err != nil {
		r.failUnplaced(terms, err)
		return false
	}
	complete = true
	lanes := map[laneKey][]assignment{}
	perBroker := uint32(min(max(maxLanes/max(len(metadata.Brokers), 1), 1), lanesPerBroker))
	for _, t := range terms {
		topic := metadata.Topics[t.replica.Topic]
		leader, err := t.leaderIn(topic)
		blocked, isBlocked := err.(stop)
		t.block(string(blocked))
		switch {
		case err == errNotOnSource:
			t.see(observation{atMs: r.service.opts.NowMs()})
			t.fail(nil)
		case isBlocked:
			t.fail(nil)
		case err != nil:
			t.fail(err)
			complete = false
		default:
			// Consecutive partitions often have different leaders, so the index alone would leave lanes empty.
			spread := crc32.ChecksumIEEE(t.replica.TopicID[:]) + uint32(t.replica.Index)/uint32(len(metadata.Brokers))
			key := laneKey{leader.Broker, int32(spread % perBroker)}
			lanes[key] = append(lanes[key], assignment{t, topic.ID, leader.Epoch})
		}
	}
	r.setLanes(lanes)
	return complete
}

// failUnplaced leaves the lanes alone, because they may work although no metadata can be had.
func (r *router) failUnplaced(terms []*term, err error) {
	placed := map[*term]bool{}
	for _, l := range r.lanes {
		for _, a := range *l.assigned.Load() {
			placed[a.term] = true
		}
	}
	for _, t := range terms {
		if !placed[t] {
			t.fail(err)
		}
	}
}

// errNotOnSource is for an empty partition that only this cluster has, as after a failback.
var errNotOnSource = errors.New("the source has fewer partitions")

// leaderIn returns the leader of the term's partition in a topic of the source, which may be nil.
func (t *term) leaderIn(topic *source.Topic) (none source.Leader, _ error) {
	switch {
	case topic == nil || errors.Is(topic.Err, kerr.UnknownTopicOrPartition):
		return none, stop("the source no longer has the topic; keep this copy with `millrace mirror failover --topics`, or delete it")
	case topic.Err != nil:
		return none, describeSource(topic.Err)
	case topic.IDText() != t.sourceID && t.sourceID != "":
		return none, stop("the topic was deleted and created again on the source" + copyAgain)
	case int(t.replica.Index) >= len(topic.Leaders) && t.replica.LogEndOffset() == 0:
		return none, errNotOnSource
	case int(t.replica.Index) >= len(topic.Leaders):
		return none, fmt.Errorf("the source lists only %d partitions of the topic", len(topic.Leaders))
	case topic.Leaders[t.replica.Index].Broker < 0:
		return none, errNoLeader
	}
	return topic.Leaders[t.replica.Index], nil
}

func describeSource(err error) error {
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		return errors.New("the source denies access to the topic; allow the mirror's user to read it")
	}
	return err
}

func (r *router) setLanes(wanted map[laneKey][]assignment) {
	for key, l := range r.lanes {
		if wanted[key] == nil {
			l.stop()
			delete(r.lanes, key)
		}
	}
	for key, assigned := range wanted {
		if l := r.lanes[key]; l != nil {
			l.assigned.Store(&assigned)
			wait.Wake(l.woken)
			continue
		}
		l := &lane{mirror: r.mirror, source: r.source, broker: key.broker, woken: make(chan struct{}, 1)}
		l.ctx, l.stop = context.WithCancel(r.ctx)
		l.assigned.Store(&assigned)
		r.lanes[key] = l
		r.service.running.Go(l.run)
	}
}
