package transport

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"millrace/broker/meta"
	"millrace/net/peer"
	"millrace/net/wait"
)

// identifyInterval is the pause between two rounds of questions for the cluster ID.
const identifyInterval = 50 * time.Millisecond

// FindClusterID returns the cluster ID for a node whose log dirs have none. It asks the voters, and takes the first ID
// that it hears. The voter with the lowest node ID generates one if all other voters answer that they have none. A
// majority would not do, because two wiped voters out of three would found a second cluster.
//
// FindClusterID waits until ctx ends, and logs which voters it is waiting for.
func (t *Transport) FindClusterID(ctx context.Context) (id string, generated bool, err error) {
	var logged time.Time
	for {
		id, absent := t.askVoters(ctx)
		switch {
		case id != "":
			// The ID is on another node's disk. Passing it on at once keeps a wiped founder from generating a second one.
			t.mu.Lock()
			t.clusterID = id
			t.mu.Unlock()
			return id, false, nil
		case t.founder && len(absent) == 0:
			return cmp.Or(t.opts.NewClusterID, meta.NewID().String()), true, nil
		case time.Since(logged) >= logInterval && ctx.Err() == nil:
			logged = time.Now()
			t.reportWait(absent)
		}
		if !wait.Sleep(ctx.Done(), identifyInterval) {
			return "", false, fmt.Errorf("ask the voters for the cluster ID: %w", context.Cause(ctx))
		}
	}
}

func (t *Transport) reportWait(absent []int32) {
	if t.opts.Waiting != nil {
		t.opts.Waiting()
	}
	if len(absent) == 0 {
		t.log.Info("waiting for the voter with the lowest node.id to create the cluster")
		return
	}
	var addresses []string
	for _, id := range absent {
		addresses = append(addresses, t.voters[id].Address)
	}
	t.log.Info("waiting for voters to learn the cluster ID; a new cluster needs all of them", "nodes", absent, "addresses", addresses)
}

// askVoters asks all other voters at once. It returns the first ID that it hears, or else the voters that have not
// answered.
func (t *Transport) askVoters(ctx context.Context) (id string, absent []int32) {
	ctx, cancel := context.WithTimeout(ctx, t.silence)
	defer cancel()
	type answer struct {
		voter *voter
		id    string
		err   error
	}
	answers := make(chan answer, len(t.voters))
	for _, v := range t.voters {
		go func() {
			id, err := t.identify(ctx, v)
			answers <- answer{v, id, err}
		}()
	}
	for range len(t.voters) {
		switch a := <-answers; {
		case a.err != nil:
			t.logMisconfigured(a.voter, a.err)
			absent = append(absent, a.voter.ID)
		case a.id != "":
			return a.id, nil
		}
	}
	slices.Sort(absent)
	return "", absent
}

// identify returns a voter's cluster ID, which is empty if it has none.
func (t *Transport) identify(ctx context.Context, v *voter) (string, error) {
	pc, err := t.opts.Dialer.Dial(ctx, v.Address, t.identity(), v.ID, peer.Identify)
	if err != nil {
		return "", err
	}
	pc.Close()
	return pc.Remote.ClusterID, nil
}
