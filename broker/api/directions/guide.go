package directions

import (
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/admin"
	"millrace/broker/api/coordinator"
	"millrace/broker/api/dispatch"
	"millrace/broker/api/group"
	"millrace/broker/api/share/sharestate"
	"millrace/broker/api/txn"
	"millrace/broker/base/config"
	"millrace/broker/meta"
	"millrace/broker/node/replica"
	"millrace/net/server"
	"millrace/replication/isr"
)

// Guide answers for the broker with the ID Self. Any goroutine may use it.
type Guide struct {
	Self     int32
	Standing func() isr.Standing
	Replicas *replica.Manager
	Admin    *admin.Admin
	Image    func() *meta.Image

	Groups       *group.Service
	Transactions *txn.Service
	ShareState   *sharestate.Service
}

const (
	// bootstrapPeriod is for how long a new connection gets directions from a broker whose metadata is outdated. The
	// client may know no other broker yet.
	bootstrapPeriod = 2 * time.Second
	// referralPeriod is for how long an isolated broker names one successor before it names the next.
	referralPeriod = 2 * time.Second
)

// Guard makes the row of a request that any broker may answer close the connection if the client must ask elsewhere.
func (d Guide) Guard(a *dispatch.API) *dispatch.API {
	const reason = "the broker's metadata is out of date"
	answer := a.Control
	a.Control = func(r *server.Request, req kmsg.Request, reply func(kmsg.Response)) {
		standing := d.Standing()
		established := dispatch.ConnectionAge(r) > bootstrapPeriod
		switch {
		case standing < isr.Isolated || !established || r.Conn.Listener().Name == config.HTTPListener:
			answer(r, req, reply)
		case !d.refers(r.Client()):
			r.Fail(reason)
		default:
			answer(r, req, func(resp kmsg.Response) {
				if isDeadEnd(req, resp) {
					r.Fail(reason)
					return
				}
				reply(resp)
			})
		}
	}
	return a
}

// isDeadEnd reports whether an isolated broker's response makes the client retry without naming another broker.
func isDeadEnd(req kmsg.Request, resp kmsg.Response) bool {
	switch resp := resp.(type) {
	case *kmsg.MetadataResponse:
		return slices.ContainsFunc(resp.Topics, func(t kmsg.MetadataResponseTopic) bool { return t.ErrorCode == kerr.LeaderNotAvailable.Code })
	case *kmsg.InitProducerIDResponse:
		return req.(*kmsg.InitProducerIDRequest).TransactionalID == nil && kerr.IsRetriable(kerr.ErrorForCode(resp.ErrorCode))
	}
	return false
}

// Metadata handles Metadata. A broker that is not current does not name itself as the leader of a partition that it
// refuses to serve, and does not claim that a topic is unknown.
func (d Guide) Metadata(c server.Client, req *kmsg.MetadataRequest) *kmsg.MetadataResponse {
	resp, standing := d.Admin.Metadata(c, req), d.Standing()
	if standing == isr.Current {
		return resp
	}
	resp.Topics = slices.Clone(resp.Topics) // the handler shares the lists between responses
	for i := range resp.Topics {
		t := &resp.Topics[i]
		unknown := t.ErrorCode == kerr.UnknownTopicOrPartition.Code || t.ErrorCode == kerr.UnknownTopicID.Code
		if unknown && standing >= isr.Isolated {
			t.ErrorCode = kerr.LeaderNotAvailable.Code
		}
		t.Partitions = slices.Clone(t.Partitions)
		for j := range t.Partitions {
			p := &t.Partitions[j]
			if p.Leader >= 0 && (p.Leader != d.Self || !d.refuses(*t.Topic, p.Partition, standing)) {
				continue
			}
			p.Leader, p.ErrorCode = -1, kerr.LeaderNotAvailable.Code
			if d.refers(c) {
				d.referPartition(p, resp.Brokers)
			}
		}
	}
	return resp
}

// refers reports whether a client is to be referred to likely successors.
func (d Guide) refers(c server.Client) bool {
	return d.Standing() == isr.Isolated && (server.IsLibrdkafka(c.Software) || strings.HasPrefix(c.Software, "kafka-python"))
}

// referPartition names another replica as the leader. That replica serves the client, or tells it the new leader and
// its epoch, after which the client ignores this broker's metadata of the partition.
func (d Guide) referPartition(p *kmsg.MetadataResponseTopicPartition, brokers []kmsg.MetadataResponseBroker) {
	replicas := slices.DeleteFunc(slices.Clone(brokers), func(b kmsg.MetadataResponseBroker) bool { return !slices.Contains(p.Replicas, b.NodeID) })
	if b, ok := d.successor(replicas); ok {
		p.Leader, p.ErrorCode = b.NodeID, 0
	}
}

// referCoordinator returns the broker that a client should try if this one knows no coordinator.
func (d Guide) referCoordinator(c server.Client) (coordinator.Node, bool) {
	if !d.refers(c) {
		return coordinator.Node{}, false
	}
	b, ok := d.successor(d.Admin.Metadata(c, &kmsg.MetadataRequest{Version: 1, Topics: []kmsg.MetadataRequestTopic{}}).Brokers)
	return coordinator.Node{ID: b.NodeID, Host: b.Host, Port: b.Port}, ok
}

// successor returns each of the other brokers in turn. It modifies the slice.
func (d Guide) successor(brokers []kmsg.MetadataResponseBroker) (_ kmsg.MetadataResponseBroker, ok bool) {
	brokers = slices.DeleteFunc(brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == d.Self })
	if len(brokers) == 0 {
		return kmsg.MetadataResponseBroker{}, false
	}
	return brokers[uint64(time.Now().UnixNano()/int64(referralPeriod))%uint64(len(brokers))], true
}

func (d Guide) refuses(topic string, index int32, standing isr.Standing) bool {
	if p := d.Replicas.Partition(topic, index); p != nil {
		return p.CheckLeaderEpoch(-1) != nil
	}
	return standing >= isr.Isolated // a view has no replica
}
