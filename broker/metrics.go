package broker

import (
	"slices"

	"millrace/broker/logdirs"
	"millrace/broker/metrics"
)

// metrics collects the rows of /metrics from the components.
func (b *Broker) metrics(version string) []metrics.Metric {
	rows := slices.Concat([]metrics.Metric{
		{
			Name: "build_info", Help: "Always 1. The version label holds the broker's version.", Kind: metrics.Gauge, Labels: []string{"version"},
			Read: func(emit func(float64, ...string)) { emit(1, version) },
		},
		metrics.Conditions(b.conditions),
		b.badRequests.Metric(),
		b.logins.Metric(),
		metrics.Value("node_authentication_failures_total", "Connections that claimed to come from a node and were refused.", metrics.Counter, b.nodes.Refusals),
	},
		metrics.Storage(b.dirs.Opened, b.dirs.LostPaths()),
		metrics.Quorum(b.meta.Quorum().Status),
		b.authorizer.Metrics(b.meta.Image),
		b.audit.Metrics(),
		b.tls.Metrics(),
		b.clock.Metrics(),
		b.quotas.Metrics(),
		b.memory.Requests.Metrics(),
	)
	if b.controller != nil {
		rows = append(rows, b.controller.Metrics()...)
	}
	if clients := b.controllerClients.Load(); clients != nil {
		rows = append(rows, metrics.ControllerListener(clients.OnDemand)...)
	}
	if !b.config.Cluster.IsBroker {
		return rows
	}
	rows = append(rows, metrics.QueueFull(b.dirs.Opened), metrics.Value("offline_partitions", "Partitions that could not be opened because their log dir is offline or their files are corrupt.",
		metrics.Gauge, func() int64 { return max(int64(logdirs.HostedPartitions(b.meta.Image()))-b.data.Stats().Partitions, 0) }))
	return slices.Concat(rows,
		metrics.Network(b.server.Stats),
		metrics.Requests(b.server),
		metrics.Calls(b.calls.Stats),
		metrics.Replication(b.replicas.Node().Stats, b.clock.Now, b.config.Transactions.MaxTimeoutMs),
		metrics.Cleaner(b.cleaner),
		b.data.Metrics(),
		b.indexes.Metrics(),
		b.lookups.Metrics(),
		b.queues.Metrics(),
		b.delay.Metrics(),
		b.telemetry.Metrics(),
		b.transactions.Metrics(),
		b.shares.Metrics(),
		b.shareCoordinator.Metrics(b.shareState),
		b.lag.Metrics(),
		b.groups.Metrics(),
	)
}

// partitionMetrics collects the rows of /metrics/partitions: series for each partition, and for each group in it.
func (b *Broker) partitionMetrics() []metrics.Metric {
	if !b.config.Cluster.IsBroker {
		return nil
	}
	return append(metrics.Partitions(b.dirs.Opened, b.replicas.Partition), b.groups.OffsetMetric(), b.lag.PartitionMetric())
}
