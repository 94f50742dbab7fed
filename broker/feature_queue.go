package broker

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/data"
	"millrace/broker/api/group"
	"millrace/broker/api/share"
	"millrace/broker/api/share/deadletter"
	"millrace/broker/api/share/sharestate"
	"millrace/broker/base/config"
	"millrace/broker/feature/queue/backlog/report"
	"millrace/broker/feature/queue/consumed"
	"millrace/broker/feature/queue/delay"
	"millrace/broker/feature/queue/lookup"
	"millrace/broker/feature/queue/lookup/keyindex"
	"millrace/broker/feature/tier/state"
	"millrace/broker/meta"
	"millrace/net/server"
	"millrace/replication"
	"millrace/segment"
)

// newQueueService returns the service that deletes the records of queues, and measures what remains to be done in them.
func (b *Broker) newQueueService() *consumed.Service {
	return consumed.New(consumed.Options{
		Image: b.meta.Image, Replicas: b.replicas, MayDelete: b.dirs.MayDelete, Caller: b.calls, Logger: b.log,
		ExpiryMs:           func() int64 { return min(b.clock.NowMs(), b.dirs.ExpiryMs()) },
		Held:               func() bool { return state.HoldsQueues(b.meta.Image(), b.clock.NowMs()) },
		CreateOffsetsTopic: func() { b.groups.Find("", b.config.Cluster.InterBrokerListener) },
		Shares:             b.shares, Backlog: b.backlog, Delay: b.delay, Slots: b.decompressionSlots, Schemas: b.filterSchemas,
	})
}

// wakeQueue passes on a change in a partition. The services that call it are created before b.queues.
func (b *Broker) wakeQueue(p *replication.Partition) { b.queues.Wake(p) }

func (b *Broker) newDelayService() *delay.Service {
	return delay.New(delay.Options{
		Image: b.meta.Image, Replicas: b.replicas, NowMs: b.clock.NowMs, Logger: b.log,
		Slots: b.decompressionSlots, IndexBytes: b.memory.Waiting, ChargeRepeats: b.quotas.ChargeRepeats, HoldRaised: b.wakeQueue,
		HoldPaused: b.tier.PausesDeletion,
	})
}

// startLookups starts the indexing of topics with the feature index.
func (b *Broker) startLookups() {
	b.indexes = keyindex.Start(keyindex.Options{Image: b.meta.Image, Partition: b.replicas.Partition, Slots: b.decompressionSlots, Logger: b.log})
	b.lookups = lookup.New(lookup.Options{
		Image: b.meta.Image, Replica: b.replicas.Lookup, Indexes: b.indexes, NowMs: b.clock.NowMs,
		Shares: b.shares, Slots: b.decompressionSlots, Schemas: b.filterSchemas, Quotas: b.quotas, Authorizer: b.authorizer,
	})
}

func (b *Broker) newCountService() *report.Service {
	return report.New(report.Options{
		Image: b.meta.Image, Replica: b.replicas.Lookup, NowMs: b.clock.NowMs, Counter: b.backlog,
		Shares: b.shares, Delay: b.delay, Quotas: b.quotas, Authorizer: b.authorizer, TieredTimeMs: b.tier.TimeBoundMs,
	})
}

func (b *Broker) countClient() report.Client {
	return report.Client{Image: b.meta.Image, Call: b.calls.Call}
}

// prepareShareState creates the share coordinator, and the client by which this broker reaches all share coordinators.
func (b *Broker) prepareShareState(cfg *config.Broker) {
	topics := b.internalTopics()
	b.shareCoordinator = sharestate.New(sharestate.Options{
		Config: cfg.ShareState, NodeID: cfg.NodeID, Topics: topics, Logger: b.log, Now: time.Now, ClusterTime: b.clock.Now,
		Replica: func(partition int32) sharestate.Replica {
			p, _ := topics.Partition(sharestate.StateTopic, partition).(sharestate.Replica) // nil unless this broker leads it
			return p
		},
		LeaderEpoch: func(k sharestate.Key) int32 {
			if t := b.meta.Image().TopicByID(k.TopicID); t != nil && k.Partition >= 0 && int(k.Partition) < len(t.Partitions) {
				return t.Partitions[k.Partition].LeaderEpoch
			}
			return 0
		},
		Remind: func(keys []sharestate.Key) {
			if b.meta.Image().Level() >= meta.QueueLevel { // older brokers do not serve the request
				b.shareState.Remind(keys)
			}
		},
		Invalidate: func(keys []sharestate.Key, done func()) {
			if b.meta.Image().Level() < meta.QueueLevel { // nor do they have workers without a session
				keys = nil
			}
			b.shareState.Invalidate(keys, done)
		},
	})
	b.shareState = sharestate.NewClient(sharestate.ClientOptions{
		Topics: topics, Listener: cfg.Cluster.InterBrokerListener, Caller: b.calls, Logger: b.log, CountLag: b.countClient().ShareLag,
		Find: func(k sharestate.Key) (int32, bool) {
			node, ok := b.shareCoordinator.Find(k, cfg.Cluster.InterBrokerListener)
			return node.ID, ok
		},
	})
}

// newShareService returns the service that delivers records to share groups.
func (b *Broker) newShareService() *share.Service {
	var mayConsume func(server.Client, string) bool
	if b.guard != nil {
		mayConsume = b.guard.MayConsume
	}
	return share.New(share.Options{
		Consumed:   b.status.Traffic.Consumed,
		Image:      b.meta.Image,
		MayConsume: mayConsume,
		MaxBytes:   b.memory.State.ShareSessions,
		Copies:     b.data.Copies(),
		Leaders:    b.data,
		Store:      b.shareState,
		Stored:     b.wakeQueue,
		Recreate:   b.recreateShareState,
		DeadLetters: deadletter.NewWriter(deadletter.Options{
			Image:        b.meta.Image,
			Call:         b.calls.Call,
			Forward:      func(req kmsg.Request) kmsg.Response { return b.forwarder.Forward(server.Client{}, req) },
			AwaitCurrent: b.client.AwaitCurrent,
			MaxBytes:     b.memory.State.DeadLetters,
			Slots:        b.decompressionSlots,
			Now:          b.clock.Now,
			Logger:       b.log,
		}),
		Slots:         b.decompressionSlots,
		Schemas:       b.filterSchemas,
		ErrorCode:     data.ErrorCode,
		FilesPerFetch: segment.MaxFilesPerReader(len(b.dirs.Opened)),
		Now:           b.clock.Now,
		Logger:        b.log,
	})
}

// recreateShareState is share.Options.Recreate.
func (b *Broker) recreateShareState(id string, p *replication.Partition, done func(error)) {
	node, ok := b.groups.Find(id, b.config.Cluster.InterBrokerListener)
	if !ok {
		done(kerr.CoordinatorNotAvailable)
		return
	}
	b.calls.Call(node.ID, group.NewRecreateRequest(id, p.Topic, p.Index, p.LogStartOffset()), func(resp kmsg.Response, err error) {
		if err == nil {
			err = kerr.ErrorForCode(resp.(*kmsg.AlterShareGroupOffsetsResponse).ErrorCode)
		}
		done(err)
	})
}
