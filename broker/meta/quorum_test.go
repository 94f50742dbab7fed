package meta_test

import (
	"errors"
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"millrace/broker/base/config"
	"millrace/broker/meta"
	"millrace/broker/meta/metatest"
	"millrace/net/runtest"
	"millrace/replication/quorum"
	"millrace/segment/segmenttest"
)

// voters runs the Stores of nodes 1 to 3, connected by channels.
type voters struct {
	t     *testing.T
	nodes map[int32]*voter
}

type voter struct {
	path  string
	props map[string]string
	inbox chan []byte
	store atomic.Pointer[meta.Store] // nil while stopped
	close func()
	// refuseAfter, while positive, counts down the batches that the node proposes. Then it refuses one.
	refuseAfter atomic.Int32
}

func newVoters(t *testing.T) *voters {
	v := &voters{t, map[int32]*voter{}}
	done := make(chan struct{})
	var receivers sync.WaitGroup
	t.Cleanup(func() { close(done); receivers.Wait() })
	for id := int32(1); id <= 3; id++ {
		n := &voter{path: t.TempDir(), props: map[string]string{"node.id": fmt.Sprint(id)}, inbox: make(chan []byte, 1000)}
		v.nodes[id] = n
		receivers.Go(func() {
			for {
				select {
				case frame := <-n.inbox:
					if s := n.store.Load(); s != nil {
						_ = s.Quorum().Receive(frame) // fails while the node stops
					}
				case <-done:
					return
				}
			}
		})
	}
	return v
}

func (v *voters) Send(to quorum.NodeID, frame []byte) {
	select {
	case v.nodes[int32(to)].inbox <- frame:
	default:
	}
}

func (v *voters) start(ids ...int32) {
	v.t.Helper()
	for _, id := range ids {
		n := v.nodes[id]
		cfg := metatest.Config(v.t, n.props)
		cfg.Cluster.Voters = []config.Voter{{ID: 1}, {ID: 2}, {ID: 3}}
		s, close, err := openWith(v.t, n.path, meta.Options{
			Config: cfg, Transport: v, Disk: &segmenttest.Volatile{}, SnapshotBytes: 2000,
			BeforePropose: func() error {
				if n.refuseAfter.Add(-1) == 0 {
					return quorum.ErrNotLeader
				}
				return nil
			},
		})
		if err != nil {
			v.t.Fatal(err)
		}
		n.close = close
		n.store.Store(s)
	}
}

func (v *voters) stop(id int32) {
	v.nodes[id].store.Store(nil)
	v.nodes[id].close()
}

// commit commits changes on whichever node leads, and returns that node. A busy machine can cause an election at any
// time, so it tries again unless done finds the changes in the image.
func (v *voters) commit(done func(*meta.Image) bool, changes ...meta.Change) (leader int32) {
	v.t.Helper()
	runtest.Until(v.t, 30*time.Second, "a leader commits", func() bool {
		for id, n := range v.nodes {
			s := n.store.Load()
			if s != nil && s.Commit(func(im *meta.Image) ([]meta.Change, error) {
				if done(im) {
					return nil, nil
				}
				return changes, nil
			}) == nil {
				leader = id
				return true
			}
		}
		return false
	})
	return leader
}

func (v *voters) create(name string) (leader int32) {
	v.t.Helper()
	return v.commit(func(im *meta.Image) bool { return im.Topic(name) != nil }, topicChanges(name, 5)...)
}

// converged waits until all nodes have the last commit of leader, and returns their images.
func (v *voters) converged(leader int32) map[int32]*meta.Image {
	v.t.Helper()
	want, images := v.nodes[leader].store.Load().Image(), map[int32]*meta.Image{}
	for id, n := range v.nodes {
		if err := n.store.Load().AwaitApplied(v.t.Context(), want.Version); err != nil {
			v.t.Fatal(err)
		}
		im := n.store.Load().Image()
		images[id] = im
		if describe(im.ElectionState()) != describe(want.ElectionState()) || !reflect.DeepEqual(im.Removed(), want.Removed()) {
			v.t.Errorf("node %d differs from node %d", id, leader)
		}
	}
	return images
}

func TestThreeStoresConvergeThroughALeaderChange(t *testing.T) {
	runtest.SkipIfShort(t)
	v := newVoters(t)
	v.start(1, 2, 3)
	old := v.create("gone")
	gone := v.converged(old)[old].Topic("gone").ID

	v.nodes[old].refuseAfter.Store(2) // the leader stops in the middle of a transaction
	err := v.nodes[old].store.Load().Commit(func(*meta.Image) ([]meta.Change, error) { return topicChanges("cut", 20_000), nil })
	if !errors.Is(err, meta.ErrNotController) && !errors.Is(err, meta.ErrUncertain) {
		t.Fatalf("interrupted commit: %v", err)
	}
	v.stop(old)
	v.commit(func(im *meta.Image) bool { return im.TopicByID(gone) == nil }, &meta.RemoveTopicRecord{ID: gone})
	for i := range 30 { // several snapshots, so that the old leader needs one
		v.create(fmt.Sprint("t", i))
	}
	v.start(old)
	leader := v.create("last")
	if im := v.converged(leader)[old]; len(im.Topics()) != 31 || im.Removed()[gone] != "gone" {
		t.Errorf("the old leader has %d topics, and knows the deletion of %v", len(im.Topics()), im.Removed())
	}
}

func TestCommitEndsWhenTheQuorumIsLost(t *testing.T) {
	runtest.SkipIfShort(t)
	v := newVoters(t)
	v.start(1, 2, 3)
	leader := v.create("a")
	v.stop(leader%3 + 1)
	v.stop((leader+1)%3 + 1)
	s := v.nodes[leader].store.Load()
	build := func(*meta.Image) ([]meta.Change, error) { return topicChanges("b", 1), nil }
	if err := s.Commit(build); !errors.Is(err, meta.ErrUncertain) && !errors.Is(err, meta.ErrNotController) {
		t.Errorf("first commit: %v", err)
	}
	if err := s.Commit(build); !errors.Is(err, meta.ErrNotController) || s.Image().Topic("b") != nil {
		t.Errorf("second commit: %v", err)
	}
}

func TestAConfigThatDoesNotFitANodeDoesNotStopIt(t *testing.T) {
	runtest.SkipIfShort(t)
	v := newVoters(t)
	v.start(1, 2, 3)
	odd := v.create("a")%3 + 1
	v.stop(odd)
	const key = "log.cleaner.min.compaction.lag.ms"
	defaults := meta.Resource{Type: meta.BrokerResource}
	v.commit(func(im *meta.Image) bool { return im.Overrides(defaults) != nil }, &meta.ConfigRecord{Resource: defaults, Key: key, Value: new("3600000")})
	v.nodes[odd].props["log.cleaner.max.compaction.lag.ms"] = "1800000"
	v.start(odd)
	for id, im := range v.converged(v.create("b")) {
		if got := im.Topic("b").Config.MinCompactionLagMs; (got == 0) != (id == odd) || im.Overrides(defaults)[key] != "3600000" {
			t.Errorf("node %d has the lag %d and the overrides %v", id, got, im.Overrides(defaults))
		}
	}
}
