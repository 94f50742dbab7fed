package broker

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/group"
	"millrace/broker/api/share"
	"millrace/broker/api/share/deadletter"
	"millrace/broker/api/share/sharestate"
	"millrace/broker/base/config"
	"millrace/net/server"
	"millrace/replication"
	"millrace/segment"
)

// Share groups (KIP-932) have two parts on a broker. The share service delivers the records of the partitions that the
// broker leads. The share coordinator stores each group's progress in an internal topic. A share partition is one topic
// partition as consumed by one group. The share service reaches the coordinator of a share partition, on this broker or
// another, through the client b.shareState.

// prepareShareState creates the share coordinator, and the client by which this broker reaches all share coordinators.
func (b *Broker) prepareShareState(cfg *config.Broker) {
	topics := b.internalTopics()
	b.shareCoordinator = sharestate.New(sharestate.Options{
		Config: cfg.ShareState, Host: b.coordinatorHost(topics),
		Replica: func(partition int32) sharestate.Replica {
			p, _ := topics.Partition(sharestate.StateTopic, partition).(sharestate.Replica) // nil unless this broker leads it
			return p
		},
		LeaderEpoch: func(k sharestate.Key) int32 {
			if p := b.meta.Image().TopicByID(k.TopicID).Partition(k.Partition); p != nil {
				return p.LeaderEpoch
			}
			return 0 // the partition does not exist
		},
		// Remind makes the leaders of share partitions load their state, and Invalidate makes them forget it. Both are
		// closures because b.shareState is created below.
		Remind:     func(keys []sharestate.Key) { b.shareState.Remind(keys) },
		Invalidate: func(keys []sharestate.Key, done func()) { b.shareState.Invalidate(keys, done) },
	})
	b.shareState = sharestate.NewClient(sharestate.ClientOptions{
		Topics: topics, Listener: cfg.Cluster.InterBrokerListener, Caller: b.calls, Logger: b.log, CountLag: b.seams.countShareLag,
		Find: func(k sharestate.Key) (int32, bool) {
			node, ok := b.shareCoordinator.Find(k.String(), cfg.Cluster.InterBrokerListener)
			return node.ID, ok
		},
	})
}

// newShareService returns the service that delivers records to share groups. The queue feature, which builds on share groups,
// extends the service through the hooks in b.seams.
func (b *Broker) newShareService() *share.Service {
	var mayConsume func(server.Client, string) bool // nil without an authorizer
	if b.guard != nil {
		mayConsume = b.guard.MayConsume
	}
	return share.New(share.Options{
		Consumed:   b.status.Traffic.Consumed,
		Image:      b.meta.Image,
		MayConsume: mayConsume,
		MaxBytes:   b.memory.State.ShareSessions,
		Copies:     b.data.Copies(),
		Data:       b.data,
		Store:      b.shareState,
		Stored:     b.seams.progressStored,
		Recreate:   b.recreateShareState,
		DeadLetters: deadletter.NewWriter(deadletter.Options{
			Image:        b.meta.Image,
			Call:         b.calls.Call,
			Forward:      func(req kmsg.Request) kmsg.Response { return b.forwarder.Forward(server.Client{}, req) },
			AwaitCurrent: b.client.AwaitCurrent,
			Renames:      b.seams.renamesDeadLetterHeader,
			MaxBytes:     b.memory.State.DeadLetters,
			Slots:        b.decompressionSlots,
			Now:          b.clock.Now,
			Logger:       b.log,
		}),
		Slots:         b.decompressionSlots,
		Filter:        b.seams.shareFilter,
		FilesPerFetch: segment.MaxFilesPerReader(len(b.dirs.Opened)),
		Now:           b.clock.Now,
		Logger:        b.log,
	})
}

// recreateShareState asks the coordinator of a share group to replace the group's lost state for partition p. The new state
// starts at the log start offset. See share.Options.Recreate.
func (b *Broker) recreateShareState(groupID string, p *replication.Partition, done func(error)) {
	node, ok := b.groups.Find(groupID, b.config.Cluster.InterBrokerListener)
	if !ok {
		done(kerr.CoordinatorNotAvailable)
		return
	}
	req := group.NewRecreateRequest(groupID, p.Topic, p.Index, p.LogStartOffset())
	b.calls.Call(node.ID, req, func(resp kmsg.Response, err error) {
		if err == nil {
			err = kerr.ErrorForCode(resp.(*kmsg.AlterShareGroupOffsetsResponse).ErrorCode)
		}
		done(err)
	})
}
