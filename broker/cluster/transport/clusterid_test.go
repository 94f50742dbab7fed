package transport

import (
	"context"
	"errors"
	"fmt"
	"testing"
)

type found struct {
	id        string
	generated bool
	err       error
}

// find looks for the cluster ID in the background.
func (n *node) find(ctx context.Context) <-chan found {
	result := make(chan found, 1)
	go func() {
		id, generated, err := n.FindClusterID(ctx)
		result <- found{id, generated, err}
	}()
	return result
}

// newStoppedNetwork returns a network whose ports are closed until their nodes start.
func newStoppedNetwork(t *testing.T, voters int32) *network {
	nw := newNetwork(t, voters)
	for _, l := range nw.unused {
		l.Close()
	}
	clear(nw.unused)
	return nw
}

func TestNodesAgreeOnTheClusterIDInAnyOrder(t *testing.T) {
	for _, order := range [][]int32{{1, 2, 7, 3}, {7, 3, 2, 1}, {2, 1, 7, 3}} {
		t.Run(fmt.Sprint(order), func(t *testing.T) {
			nw, ctx := newStoppedNetwork(t, 3), testContext(t)
			nodes, results := map[int32]*node{}, map[int32]<-chan found{}
			for i, id := range order {
				nodes[id] = nw.listen(id, "", false)
				results[id] = nodes[id].find(ctx)
				if i < len(order)-1 {
					eventually(t, "the node says that it waits", func() bool { return nodes[id].hasLogged("waiting for voters") })
				}
			}
			founded := receive(t, results[1])
			if !founded.generated || founded.id == "" {
				t.Fatalf("the founder got %+v", founded)
			}
			if id, _ := nodes[2].askVoters(ctx); id != "" {
				t.Fatal("the founder has told the ID before it was on disk")
			}
			nodes[1].Start(founded.id, nodes[1], echo, nil)
			for _, id := range []int32{2, 3, 7} {
				if got := receive(t, results[id]); got != (found{id: founded.id}) {
					t.Errorf("node %d got %+v, want %s", id, got, founded.id)
				}
			}
		})
	}
}

func TestWipedFounderDoesNotFoundASecondCluster(t *testing.T) {
	nw, ctx := newStoppedNetwork(t, 3), testContext(t)
	nw.listen(2, "", false)
	founder := nw.listen(1, "", false)
	result := founder.find(ctx)
	eventually(t, "the founder waits for the last voter", func() bool { return founder.hasLogged("nodes=[3]") })
	nw.listen(3, testCluster, false)
	if got := receive(t, result); got != (found{id: testCluster}) {
		t.Errorf("got %+v", got)
	}
}

func TestSearchForTheClusterIDEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	result := newNetwork(t, 2).listen(1, "", false).find(ctx)
	cancel()
	if got := receive(t, result); !errors.Is(got.err, context.Canceled) {
		t.Errorf("got %+v", got)
	}
}
