package controller_test

import (
	"fmt"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"millrace/broker/cluster/controller"
	"millrace/broker/meta"
	"millrace/replication/election"
)

// openBusyCluster starts n brokers. While the argument of whileBusy runs, a decision is in progress and all others wait.
func openBusyCluster(t *testing.T, n int) (c *cluster, whileBusy func(func())) {
	var during atomic.Pointer[func()]
	c = openClusterWith(t, make([]string, n), nil, controller.Options{
		Capacity: func(*meta.Image) (int, string) {
			if f := during.Swap(nil); f != nil {
				(*f)()
			}
			return math.MaxInt, ""
		},
	})
	return c, func(f func()) {
		during.Store(&f)
		c.createOn("busy", []int32{1})
	}
}

func TestClosedPortIsHandledBeforeTheISRChangesThatWait(t *testing.T) {
	const leaders, dead = 10, 11
	c, whileBusy := openBusyCluster(t, dead+1)
	var proposals []election.Proposal
	for id := int32(1); id <= leaders; id++ {
		c.createOn(fmt.Sprint("t", id), []int32{id, dead, dead + 1})
		proposals = append(proposals, c.proposal(fmt.Sprint("t", id), 0, id, dead+1))
	}
	var requests sync.WaitGroup
	whileBusy(func() {
		c.proposeEach(&requests, proposals)
		c.ConnectionRefused(dead, c.member(dead).Epoch)
		c.ConnectionRefused(dead, c.member(dead).Epoch)
	})
	requests.Wait()
	if log := c.output.take(); c.status(dead) != election.Fenced || !strings.Contains(log, "broker's port is closed") {
		t.Errorf("broker %d is %v after the waiting requests:\n%s", dead, c.status(dead), log)
	}
}

func TestHeartbeatCancelsEarlierRefusals(t *testing.T) {
	c, whileBusy := openBusyCluster(t, 3)
	whileBusy(func() {
		c.ConnectionRefused(2, c.member(2).Epoch)
		c.ConnectionRefused(2, c.member(2).Epoch)
		c.heartbeat(2)
		c.ConnectionRefused(2, c.member(2).Epoch)
	})
	c.must(c.AlterPartitions(nil))
	if c.status(2) != election.Active {
		t.Errorf("broker 2 is %v after one refusal since its heartbeat", c.status(2))
	}
}

func TestWaitingISRChangesShareACommit(t *testing.T) {
	const leaders = 10
	c, whileBusy := openBusyCluster(t, leaders+2)
	var proposals []election.Proposal
	for id := int32(1); id <= leaders; id++ {
		c.createOn(fmt.Sprint("t", id), []int32{id, leaders + 1, leaders + 2})
		proposals = append(proposals, c.proposal(fmt.Sprint("t", id), 0, id, leaders+1))
	}
	var requests sync.WaitGroup
	whileBusy(func() { c.proposeEach(&requests, proposals) })
	requests.Wait()
	for id := 1; id <= leaders; id++ {
		c.expect(fmt.Sprint("t", id), fmt.Sprintf("leader=%d isr=[%[1]d %d] elr=[]", id, leaders+1))
	}
}

// proposeEach sends each proposal in a request of its own, and returns when all of them wait for the same commit.
func (c *cluster) proposeEach(requests *sync.WaitGroup, proposals []election.Proposal) {
	for _, p := range proposals {
		requests.Go(func() {
			if err := c.AlterPartitions([]election.Proposal{p}); err != nil {
				c.t.Error(err)
			}
		})
	}
	c.bench.await("all proposals wait for one commit", func() bool { return c.ProposalsWaiting() == len(proposals) })
}
