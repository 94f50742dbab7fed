package broker

import (
	"time"

	"millrace/broker/config"
	"millrace/broker/share/sharestate"
)

// prepareShareState creates the share coordinator, and the client by which this broker reaches all share coordinators.
func (b *Broker) prepareShareState(cfg *config.Broker) {
	topics, stateConfig := b.internalTopics(), cfg.ShareState
	stateConfig.MaxBytes = b.memory.State.ShareState
	b.shareCoordinator = sharestate.New(sharestate.Options{
		Config: stateConfig, NodeID: cfg.NodeID, Topics: topics, Logger: b.log, Now: time.Now, ClusterTime: b.clock.Now,
		Replica: func(partition int32) sharestate.Replica {
			p, _ := topics.Partition(sharestate.StateTopic, partition).(sharestate.Replica) // nil unless this broker leads it
			return p
		},
	})
	b.shareState = sharestate.NewClient(sharestate.ClientOptions{
		Topics: topics, Listener: cfg.Cluster.InterBrokerListener, Caller: b.calls, Logger: b.log,
		Find: func(k sharestate.Key) (int32, bool) {
			node, ok := b.shareCoordinator.Find(k, cfg.Cluster.InterBrokerListener)
			return node.ID, ok
		},
	})
}
