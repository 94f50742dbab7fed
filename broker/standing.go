package broker

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/config"
	"millrace/broker/replica"
	"millrace/net/server"
	"millrace/replication/isr"
)

// directions keeps a broker that cannot confirm its metadata from misleading clients that ask where to go.
type directions struct {
	self     int32
	standing func() isr.Standing
	replicas *replica.Manager
}

// bootstrapPeriod is for how long a new connection gets directions from a broker whose metadata is outdated. The client
// may know no other broker yet.
const bootstrapPeriod = 2 * time.Second

// guard makes the row of a request that any broker may answer close the connection while this one is outdated. Clients
// keep asking the broker that they are connected to, and no error code makes all of them ask another one.
func (d directions) guard(a *api) *api {
	answer := a.control
	a.control = func(r *server.Request, req kmsg.Request, reply func(kmsg.Response)) {
		established := time.Since(r.Conn.State.(*connection).opened) > bootstrapPeriod
		if d.standing() >= isr.Outdated && established && r.Conn.Listener().Name != config.HTTPListener {
			r.Fail("the broker's metadata is out of date")
			return
		}
		answer(r, req, reply)
	}
	return a
}

// metadata wraps the handler of Metadata. A broker that is not current does not name itself as the leader of a partition
// that it refuses to serve, and does not claim that a topic is unknown.
func (d directions) metadata(
	handle func(server.Client, *kmsg.MetadataRequest) *kmsg.MetadataResponse,
) func(server.Client, *kmsg.MetadataRequest) *kmsg.MetadataResponse {
	return func(c server.Client, req *kmsg.MetadataRequest) *kmsg.MetadataResponse {
		resp, standing := handle(c, req), d.standing()
		if standing == isr.Current {
			return resp
		}
		resp.Topics = slices.Clone(resp.Topics) // the handler shares the lists between responses
		for i := range resp.Topics {
			t := &resp.Topics[i]
			unknown := t.ErrorCode == kerr.UnknownTopicOrPartition.Code || t.ErrorCode == kerr.UnknownTopicID.Code
			if unknown && standing >= isr.Outdated {
				t.ErrorCode = kerr.LeaderNotAvailable.Code
			}
			t.Partitions = slices.Clone(t.Partitions)
			for j := range t.Partitions {
				if p := &t.Partitions[j]; p.Leader == d.self && d.refuses(*t.Topic, p.Partition, standing) {
					p.Leader, p.ErrorCode = -1, kerr.LeaderNotAvailable.Code
				}
			}
		}
		return resp
	}
}

func (d directions) refuses(topic string, index int32, standing isr.Standing) bool {
	if p := d.replicas.Partition(topic, index); p != nil {
		return p.CheckLeaderEpoch(-1) != nil
	}
	return standing >= isr.Outdated // a view has no replica
}
