package clustertest

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func (c *Cluster) setDefaultQuota(entityType, key string, value float64) {
	c.t.Helper()
	results, err := kadm.NewClient(c.Client()).AlterClientQuotas(c.t.Context(), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: entityType}}, Ops: []kadm.AlterClientQuotaOp{{Key: key, Value: value}},
	}})
	if err != nil || results[0].Err != nil {
		c.t.Fatalf("set %s: %v %+v", key, err, results)
	}
}

func TestTheMutationQuotaHoldsAcrossBrokers(t *testing.T) {
	c := Start(t, Options{})
	c.setDefaultQuota("user", "controller_mutation_rate", 0.01)
	want := error(nil)
	for _, n := range c.Brokers {
		resp := n.Do(&kmsg.CreateTopicsRequest{Version: 7, Topics: []kmsg.CreateTopicsRequestTopic{
			{Topic: fmt.Sprint("via-", n.ID), NumPartitions: 2, ReplicationFactor: 1},
		}}).(*kmsg.CreateTopicsResponse)
		if err := kerr.ErrorForCode(resp.Topics[0].ErrorCode); err != want || (resp.ThrottleMillis > 0) != (want != nil) {
			t.Errorf("node %d answers %v with a throttle of %d ms, want %v", n.ID, err, resp.ThrottleMillis, want)
		}
		want = kerr.ThrottlingQuotaExceeded
	}
}

func TestNodesAreExemptFromQuotas(t *testing.T) {
	t.Parallel()
	c := Start(t, Options{Props: map[string]string{"quota.window.num": "1"}})
	c.CreateTopic("t", [][]int32{{1, 2, 3}})
	c.Stop(c.Node(3))
	c.AwaitISR("t", 0, 1, 2)
	if err := c.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: make([]byte, 500_000)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	c.setDefaultQuota("user", "consumer_byte_rate", 1)
	c.setDefaultQuota("ip", "connection_creation_rate", 1)
	leader := c.Node(1)
	observer := leader.Dial()
	defer observer.Close()
	observer.Do(&kmsg.ApiVersionsRequest{})
	refused := func() bool {
		conn := leader.Dial()
		defer conn.Close()
		conn.Send(&kmsg.ApiVersionsRequest{})
		_, err := conn.ReadFrame()
		return err != nil
	}
	c.Await("a client's connection is refused", refused)
	c.Start(c.Node(3))
	c.Await("node 3 catches up while clients use up the connection rate", func() bool {
		refused()
		resp := observer.Do(&kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: new("t")}}})
		return len(resp.(*kmsg.MetadataResponse).Topics[0].Partitions[0].ISR) == 3
	})
}
