package admin_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/admin"
	"millrace/broker/meta"
	"millrace/broker/meta/metatest"
	"millrace/replication/quorum"
)

func TestDescribeQuorum(t *testing.T) {
	cfg := metatest.Config(t, map[string]string{
		"listeners":                 "PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093",
		"controller.listener.names": "CONTROLLER",
		"controller.quorum.voters":  "1@127.0.0.1:9093,2@b:9094,3@c:9095",
	})
	status := quorum.Status{
		Leadership: quorum.Leadership{Leader: 1, Epoch: 4, Active: true}, HighWatermark: 90,
		Voters: []quorum.Replica{
			{NodeID: 1, LogEndOffset: 100},
			{NodeID: 2, LogEndOffset: 90, SinceHeard: time.Second, SinceCaughtUp: 2 * time.Second},
			{NodeID: 3, LogEndOffset: -1, SinceHeard: -1, SinceCaughtUp: -1},
		},
		Learners: []quorum.Replica{{NodeID: 7, LogEndOffset: 80}},
		Listed:   []quorum.Voter{{ID: 1, Address: "127.0.0.1:9093"}, {ID: 2, Address: "b:9094"}, {ID: 3, Address: "c:9095"}},
	}
	describe := func(version int16, topic string) string {
		req := kmsg.NewPtrDescribeQuorumRequest()
		req.Version = version
		req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: topic, Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)}}
		resp := check(t, req, admin.DescribeQuorum(req, status, cfg, time.UnixMilli(5000)))
		p := resp.Topics[0].Partitions[0]
		got := fmt.Sprintf("error %d leader %d epoch %d committed %d", p.ErrorCode, p.LeaderID, p.LeaderEpoch, p.HighWatermark)
		for i, replicas := range [][]kmsg.DescribeQuorumResponseTopicPartitionReplicaState{p.CurrentVoters, p.Observers} {
			for _, r := range replicas {
				got += fmt.Sprintf(" %c%d:%d/%d/%d", "vo"[i], r.ReplicaID, r.LogEndOffset, r.LastFetchTimestamp, r.LastCaughtUpTimestamp)
			}
		}
		for _, n := range resp.Nodes {
			got += fmt.Sprintf(" %d@%s://%s:%d", n.NodeID, n.Listeners[0].Name, n.Listeners[0].Host, n.Listeners[0].Port)
		}
		return got
	}
	want := func(got, want string) {
		t.Helper()
		if got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
	want(describe(0, meta.ClusterMetadata), "error 0 leader 1 epoch 4 committed 90 v1:100/-1/-1 v2:90/-1/-1 v3:-1/-1/-1 o7:80/-1/-1")
	want(describe(2, meta.ClusterMetadata), "error 0 leader 1 epoch 4 committed 90 v1:100/5000/5000 v2:90/4000/3000 v3:-1/-1/-1 o7:80/5000/5000"+
		" 1@CONTROLLER://127.0.0.1:9093 2@CONTROLLER://b:9094 3@CONTROLLER://c:9095")
	want(describe(2, "other"), "error 3 leader 0 epoch 0 committed 0")
	status.Leadership = quorum.Leadership{Leader: 2, Epoch: 5}
	want(describe(2, meta.ClusterMetadata), "error 6 leader 2 epoch 5 committed 0")
}
