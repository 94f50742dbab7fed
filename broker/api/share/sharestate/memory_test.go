package sharestate

import (
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/base/config"
	"millrace/net/fair"
)

var mallory, alice = fair.User{Name: "User:mallory", Authenticated: true}, fair.User{Name: "User:alice", Authenticated: true}

const testLimit = 64 << 10

func newSmallWorld(t *testing.T) *world {
	return newWorld(t, func(c *config.ShareState) { c.MaxBytes = testLimit })
}

func (w *world) tryInitialize(group string, owner fair.User) *kerr.Error {
	got := make(chan *kerr.Error, 1)
	w.client.Initialize(Key{group, key.TopicID, 0}, owner, 0, 0, func(err *kerr.Error) { got <- err })
	return <-got
}

func (w *world) tryWrite(group string, change State) *kerr.Error {
	got := make(chan *kerr.Error, 1)
	w.client.Write(Key{group, key.TopicID, 0}, change, func(err *kerr.Error) { got <- err })
	return <-got
}

// useUpShare has a user create groups and scatter their acknowledgements until nothing more fits.
func (w *world) useUpShare(u fair.User) {
	groups := 0
	for groups < 1000 && w.tryInitialize(u.Name+strconv.Itoa(groups), u) == nil {
		groups++
	}
	for n := 1000; n > 0; n /= 2 {
		for g := range min(groups, 10) {
			w.tryWrite(u.Name+strconv.Itoa(g), State{Batches: scattered(int64(10_000*n), n)})
		}
	}
}

func TestOneUserLeavesRoomForOthers(t *testing.T) {
	w := newSmallWorld(t)
	w.useUpShare(mallory)
	for _, group := range []string{"before", "after"} {
		if got := w.s.Stats().Bytes; got > testLimit {
			t.Errorf("%s the failover, the state has %d bytes, and the limit is %d", group, got, testLimit)
		}
		if err := w.tryInitialize("more", mallory); err != kerr.PolicyViolation {
			t.Errorf("%s the failover, a user at its share created a group: %v", group, err)
		}
		if err := w.tryInitialize(group, alice); err != nil {
			t.Fatalf("%s the failover, another user could not create a group: %v", group, err)
		}
		if err := w.tryWrite(group, State{Batches: scattered(1, 100)}); err != nil {
			t.Errorf("%s the failover, another user could not write: %v", group, err)
		}
		w.failOver()
		w.tryWrite(group, State{}) // waits for the load
	}
}

func TestWritesThatNeedNoMemorySucceedAtTheLimit(t *testing.T) {
	w := newSmallWorld(t)
	w.tryInitialize(key.Group, mallory)
	w.write(State{Batches: scattered(1, 100)}, nil)
	w.useUpShare(mallory)
	w.write(State{Batches: scattered(1001, 100)}, kerr.PolicyViolation)
	w.write(State{Batches: []Batch{{0, 0, Available, 1}}}, nil)
	w.write(State{Batches: []Batch{{100, 110, Acknowledged, 1}}}, nil)
	w.write(State{StartOffset: 50}, nil)
	w.write(State{StartOffset: 1000, Batches: scattered(1001, smallBatches)}, nil)
}

// At the limit, a write that has succeeded is stored in full. One that has failed still stores the start offset and the
// first record, without which a consumer that repeats itself would never advance.
func TestGroupAdvancesAtTheLimit(t *testing.T) {
	for _, levels := range []int{0, levelCount} {
		w, rng := newSmallWorld(t), rand.New(rand.NewPCG(1, 2))
		w.tryInitialize(key.Group, mallory)
		w.useUpShare(mallory)
		before, refused := w.s.Stats().Bytes, 0
		for round := range int64(100) {
			start := round * 3
			part := State{StartOffset: start, Batches: append(scattered(start+1+rng.Int64N(50), rng.IntN(100)), Batch{start, start, Archiving, 9})}
			change := part
			if levels > 0 {
				change = State{StartOffset: start, Levels: make([]State, levels)}
				change.Levels[3] = part
			}
			want := w.read(0, nil)
			want.apply(change)
			err := w.tryWrite(key.Group, change)
			if round%10 == 0 {
				w.failOver()
			}
			got := w.read(0, nil)
			first := got.Level(3).Batches[0]
			if got.StartOffset != start || first.FirstOffset != start || first.State == Available || (err == nil) != got.equal(want) {
				t.Fatalf("round %d with %d levels: error %v, state %+v, want %+v", round, levels, err, got, want)
			}
			if err != nil {
				refused++
			}
		}
		if grown := w.s.Stats().Bytes - before; refused == 0 || grown > 2048 {
			t.Errorf("with %d levels, %d writes were refused and the state has grown by %d bytes", levels, refused, grown)
		}
	}
}

func TestRemovedBatchesFreeTheirMemory(t *testing.T) {
	w := newSmallWorld(t)
	w.tryInitialize(key.Group, mallory)
	w.write(State{Batches: scattered(1, 1000)}, nil)
	w.write(State{StartOffset: 1999}, nil)
	for range 2 {
		w.read(0, nil)
		sh := w.s.Machines()[0]
		sh.Lock()
		kept := cap(sh.partitions[key].Batches)
		sh.Unlock()
		if kept > smallBatches {
			t.Errorf("one batch holds the memory of %d", kept)
		}
		w.failOver()
	}
}

// The first offsets always fit, and so does a write that adds no batches. Alternating them must not add up.
func TestStateDoesNotGrowInSmallSteps(t *testing.T) {
	w := newSmallWorld(t)
	w.tryInitialize(key.Group, mallory)
	w.useUpShare(mallory)
	before := w.s.Stats().Bytes
	for round := range int64(100) {
		w.tryWrite(key.Group, State{StartOffset: 100 * round, Batches: scattered(100*round+1, 8)})
		w.tryWrite(key.Group, State{StartOffset: 100 * (round + 1), Batches: scattered(1e6+100*round, 8)})
	}
	if grown := w.s.Stats().Bytes - before; grown > 2048 {
		t.Errorf("the state has grown by %d bytes", grown)
	}
}
