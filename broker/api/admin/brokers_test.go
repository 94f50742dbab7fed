package admin_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/server"
	"millrace/replication/election"
)

// register registers a broker whose only listener has the given name.
func (b *bench) register(id int32, status election.Status, listener string) {
	b.t.Helper()
	b.commit(&meta.RegisterBrokerRecord{
		BrokerID: id, BrokerEpoch: b.store.Image().Version + 1,
		EndPoints:            []meta.BrokerEndPoint{{Name: listener, Host: fmt.Sprint("host", id), Port: 9000}},
		Fenced:               status == election.Fenced || status == election.Stopped,
		InControlledShutdown: status == election.Stopping || status == election.Stopped,
	})
}

// openCluster is open with brokers in every state. This node is broker 1.
func openCluster(t *testing.T) *bench {
	b := open(t, nil)
	b.register(0, election.Stopping, "PLAINTEXT")
	b.register(2, election.Active, "PLAINTEXT")
	b.register(3, election.Fenced, "PLAINTEXT")
	b.register(4, election.Stopped, "PLAINTEXT")
	b.register(5, election.Active, "OTHER")
	return b
}

func (b *bench) wantBrokers(want string) {
	b.t.Helper()
	b.wantBrokersFor(local, want)
}

func (b *bench) wantBrokersFor(c server.Client, want string) {
	b.t.Helper()
	req := kmsg.NewPtrMetadataRequest()
	req.Version = 12
	resp := check(b.t, req, b.Metadata(c, req))
	got := fmt.Sprint("controller ", resp.ControllerID)
	for _, x := range resp.Brokers {
		got += fmt.Sprintf(" %d@%s:%d", x.NodeID, x.Host, x.Port)
	}
	if got != want {
		b.t.Errorf("got %s, want %s", got, want)
	}
}

func TestMetadataListsLiveBrokersAndALiveController(t *testing.T) {
	b := openCluster(t)
	b.wantBrokers("controller 1 0@host0:9000 1@127.0.0.1:9092 2@host2:9000")
	b.register(1, election.Fenced, "PLAINTEXT")
	b.wantBrokers("controller 2 0@host0:9000 2@host2:9000")
	b.register(2, election.Fenced, "PLAINTEXT")
	b.wantBrokers("controller 0 0@host0:9000")
	b.register(0, election.Stopped, "PLAINTEXT")
	b.wantBrokers("controller 1 1@127.0.0.1:9092")
}

func TestMetadataListsAFencedBrokerToLibrdkafkaForNineSeconds(t *testing.T) {
	const without, with = "controller 1 0@host0:9000 1@127.0.0.1:9092", "controller 1 0@host0:9000 1@127.0.0.1:9092 2@host2:9000"
	for _, software := range []string{"librdkafka", "confluent-kafka-python"} {
		b, client := openCluster(t), local
		client.Software = software
		b.TrackBrokers(nil, b.store.Image())
		b.wantBrokersFor(client, with)
		b.register(2, election.Fenced, "PLAINTEXT")
		b.wantBrokersFor(client, with) // subscribers see an image later than requests do
		synctest.Test(t, func(*testing.T) {
			for range 9 {
				b.TrackBrokers(nil, b.store.Image())
				b.wantBrokersFor(client, with)
				b.wantBrokers(without)
				time.Sleep(time.Second)
			}
			b.wantBrokersFor(client, without)
		})
	}
}

func TestDescribeClusterListsFencedBrokersOnRequest(t *testing.T) {
	b := openCluster(t)
	for fenced, want := range map[bool]string{false: "0:false 1:false 2:false ", true: "0:false 1:false 2:false 3:true 4:true "} {
		req := kmsg.NewPtrDescribeClusterRequest()
		req.Version, req.IncludeFencedBrokers = 2, fenced
		resp, got := check(t, req, b.DescribeCluster(local, req)), ""
		for _, x := range resp.Brokers {
			got += fmt.Sprintf("%d:%v ", x.NodeID, x.IsFenced)
		}
		if got != want || resp.ControllerID != 1 {
			t.Errorf("brokers %s, controller %d; want %s, 1", got, resp.ControllerID, want)
		}
	}
}

func TestPartitionsShowOfflineReplicasAndEligibleLeaders(t *testing.T) {
	b := openCluster(t)
	id := meta.NewID()
	b.commit(&meta.TopicRecord{Name: "r", ID: id},
		&meta.PartitionRecord{TopicID: id, Replicas: []int32{2, 3, 9}, ISR: []int32{2}, Leader: 2, EligibleLeaders: []int32{3}},
		&meta.PartitionRecord{TopicID: id, Partition: 1, Replicas: []int32{3, 4}, Leader: -1, EligibleLeaders: []int32{4}})

	metadata := kmsg.NewPtrMetadataRequest()
	metadata.Version, metadata.Topics = 12, []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr("r")}}
	got := ""
	for _, p := range check(t, metadata, b.Metadata(local, metadata)).Topics[0].Partitions {
		got += fmt.Sprintf("error %d leader %d offline %v; ", p.ErrorCode, p.Leader, p.OfflineReplicas)
	}
	if want := "error 0 leader 2 offline [3 9]; error 5 leader -1 offline [3 4]; "; got != want {
		t.Errorf("Metadata: got %s, want %s", got, want)
	}

	describe := kmsg.NewPtrDescribeTopicPartitionsRequest()
	describe.Topics = []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: "r"}}
	got = ""
	for _, p := range check(t, describe, b.DescribeTopicPartitions(local, describe)).Topics[0].Partitions {
		got += fmt.Sprintf("leader %d ELR %v offline %v; ", p.LeaderID, p.EligibleLeaderReplicas, p.OfflineReplicas)
	}
	if want := "leader 2 ELR [3] offline [3 9]; leader -1 ELR [4] offline [3 4]; "; got != want {
		t.Errorf("DescribeTopicPartitions: got %s, want %s", got, want)
	}
}

func TestPartitionsDoNotNameBrokersThatTheClientCannotReach(t *testing.T) {
	b := openCluster(t)
	id := meta.NewID()
	b.commit(&meta.TopicRecord{Name: "r", ID: id},
		&meta.PartitionRecord{TopicID: id, Replicas: []int32{5, 2}, ISR: []int32{5, 2}, Leader: 5},
		&meta.PartitionRecord{TopicID: id, Partition: 1, Replicas: []int32{2, 1, 3}, ISR: []int32{2, 1}, Leader: 2})
	for version, want := range map[int16]string{
		0:  "error 5 leader -1 replicas [2]; error 9 leader 2 replicas [2 1]; ",
		5:  "error 5 leader -1 replicas [5 2]; error 0 leader 2 replicas [2 1 3]; ",
		12: "error 72 leader -1 replicas [5 2]; error 0 leader 2 replicas [2 1 3]; ",
	} {
		for _, topics := range [][]kmsg.MetadataRequestTopic{nil, {{Topic: new("r")}}} {
			req, got := &kmsg.MetadataRequest{Version: version, Topics: topics}, ""
			resp := check(t, req, b.Metadata(local, req))
			for _, p := range resp.Topics[len(resp.Topics)-1].Partitions {
				got += fmt.Sprintf("error %d leader %d replicas %v; ", p.ErrorCode, p.Leader, p.Replicas)
			}
			if got != want {
				t.Errorf("version %d: got %s, want %s", version, got, want)
			}
		}
	}
	describe := &kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: 1, Topics: []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: "r"}}}
	if p := b.DescribeTopicPartitions(local, describe).Topics[0].Partitions[0]; p.LeaderID != -1 || fmt.Sprint(p.OfflineReplicas) != "[5]" {
		t.Errorf("DescribeTopicPartitions: leader %d, offline %v", p.LeaderID, p.OfflineReplicas)
	}
}
