package data

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/meta"
	"millrace/net/server"
)

// electInT0 changes the leader and the ISR of t0.
func (f *fetchServer) electInT0(leader int32, members ...int32) {
	f.commit(f.t, &meta.PartitionChangeRecord{TopicID: f.Image().Topic("t0").ID, Leader: leader, ISR: members, LeaderRecoveryState: -1})()
}

func TestAFollowerThatCannotServeNamesTheLeaderToConsumersWithARack(t *testing.T) {
	for name, tc := range map[string]struct {
		rack      string
		version   int16
		leader    int32
		members   []int32
		offset    int64
		preferred int32
		want      *kerr.Error
	}{
		"in sync":                    {"rack1", 11, 2, []int32{1, 2}, 0, -1, nil},
		"out of sync":                {"rack1", 11, 2, []int32{2}, 0, 2, nil},
		"an offset beyond its log":   {"rack1", 12, 2, []int32{1, 2}, 5, 2, nil},
		"out of range on the leader": {"rack1", 11, 1, []int32{1}, -5, -1, kerr.OffsetOutOfRange},
		"no leader":                  {"rack1", 11, -1, []int32{2}, 0, -1, kerr.NotLeaderForPartition},
		"a consumer of another rack": {"rack3", 11, 2, []int32{2}, 0, 2, nil}, // it was sent here while this broker led
		"a consumer without a rack":  {"", 11, 2, []int32{2}, 0, -1, kerr.NotLeaderForPartition},
		"an old version":             {"rack1", 10, 2, []int32{2}, 0, -1, kerr.NotLeaderForPartition},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFetchServer(t, 1)
			f.electInT0(tc.leader, tc.members...)
			c := f.newClient(finalEpoch)
			c.req.Rack, c.req.Version = tc.rack, tc.version
			c.seek("t0", tc.offset)
			if p := c.fetch()["t0"]; p.ErrorCode != codeOf(tc.want) || p.PreferredReadReplica != tc.preferred {
				t.Errorf("error %d, replica %d; want %v, %d", p.ErrorCode, p.PreferredReadReplica, tc.want, tc.preferred)
			}
		})
	}
}

func TestAWaitingFetchGoesToTheLeaderWhenItsFollowerLeavesTheISR(t *testing.T) {
	for _, epoch := range []int32{initialEpoch, finalEpoch} {
		f := newFetchServer(t, 1)
		f.electInT0(2, 1, 2)
		c := f.newClient(epoch)
		c.req.Rack = "rack1"
		c.fetch()
		c.req.MaxWaitMillis = 600_000
		answered := make(chan fetchAnswers, 1)
		go func() { answered <- c.fetch() }()
		for deadline := time.Now().Add(time.Minute); f.parkedFetches.Parked() == 0 && time.Now().Before(deadline); {
			time.Sleep(time.Millisecond)
		}
		f.electInT0(meta.LeaderUnchanged, 2)
		select {
		case answers := <-answered:
			if p := answers["t0"]; p.ErrorCode != 0 || p.PreferredReadReplica != 2 {
				t.Errorf("session epoch %d: error %d, replica %d", epoch, p.ErrorCode, p.PreferredReadReplica)
			}
		case <-time.After(20 * time.Second):
			t.Fatalf("session epoch %d: the fetch was not woken", epoch)
		}
	}
}

// The follower may have lost the controller too, and would send the consumer back.
func TestALeaderWithoutALeaseSendsNoConsumerToAFollower(t *testing.T) {
	f := newFetchServer(t, 1)
	f.newClient(finalEpoch).fetch()
	op := &fetchOp{s: f.Service, r: &server.Request{Conn: f.lastConn.Load()}}
	op.req.RackID = []byte("rack2")
	for unconfirmed, want := range map[bool]int{false: 1, true: 0} {
		f.unconfirmed.Store(unconfirmed)
		op.findNearbyBrokers()
		if len(op.nearby.brokers) != want {
			t.Errorf("unconfirmed %v: the candidates are %v", unconfirmed, op.nearby.brokers)
		}
	}
}
