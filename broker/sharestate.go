package broker

import (
	"time"

	"millrace/broker/config"
	"millrace/broker/http"
	"millrace/broker/share/sharestate"
)

// prepareShareState creates the share coordinator, and the client by which this broker reaches all share coordinators.
func (b *Broker) prepareShareState(cfg *config.Broker) {
	topics, stateConfig := b.internalTopics(), cfg.ShareState
	stateConfig.MaxBytes = b.memory.State.ShareState
	b.shareCoordinator = sharestate.New(sharestate.Options{
		Config: stateConfig, NodeID: cfg.NodeID, Topics: topics, Logger: b.log, Now: time.Now, ClusterTime: b.clock.Now,
		Replica: func(partition int32) sharestate.Replica {
			if p, ok := topics.Partition(sharestate.StateTopic, partition).(coordinatedPartition); ok {
				return p
			}
			return nil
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

func shareStateMetrics(read func() sharestate.Stats, retries func() int64) []http.Metric {
	type s = sharestate.Stats
	row := statsMetric("share_state_", read)
	return []http.Metric{
		row("partitions", "Share partitions whose state this broker stores.", http.Gauge, func(s s) int64 { return int64(s.Partitions) }),
		row("bytes", "Bytes of memory held by share state, which share.coordinator.state.max.bytes bounds.", http.Gauge, func(s s) int64 { return s.Bytes }),
		row("loading_partitions", "Partitions of __share_group_state that are being loaded.", http.Gauge, func(s s) int64 { return int64(s.Loading) }),
		row("writes_total", "Changes of share state that this broker has accepted as their coordinator.", http.Counter, func(s s) int64 { return s.Writes }),
		row("fenced_total", "Requests for share state that were refused because of their leader epoch or state epoch.", http.Counter, func(s s) int64 { return s.Fenced }),
		row("prunings_total", "Deletions of old records from a partition of __share_group_state.", http.Counter, func(s s) int64 { return s.Prunings }),
		http.Value("share_state_retries_total", "Calls to a share coordinator that failed and were repeated.", http.Counter, retries),
	}
}
