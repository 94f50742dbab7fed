package broker

import (
	"os"
	"path/filepath"
	"slices"

	"millrace/broker/base/metrics"
	"millrace/broker/base/metrics/status"
	"millrace/net/wire"
	"millrace/segment"
)

// metrics collects the metrics of /metrics from the components: first those of every node, then those of the broker role.
// version is the broker's version, which becomes a label of the metric build_info.
func (b *Broker) metrics(version string) []metrics.Metric {
	rows := slices.Concat([]metrics.Metric{
		{
			Name: "build_info", Help: "Always 1. The version label holds the broker's version.", Kind: metrics.Gauge, Labels: []string{"version"},
			Read: func(emit func(float64, ...string)) { emit(1, version) },
		},
		metrics.Conditions(b.conditions),
		b.badRequests.Metric(),
		b.logins.Metric(),
		metrics.Value("node_authentication_failures_total", "Connections that claimed to come from a node and were refused.", metrics.Counter, b.nodeAuth.Refusals),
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
	offlinePartitions := func() int64 { return max(int64(b.meta.Image().HostedCount)-b.replicas.OnlinePartitions(), 0) }
	rows = append(rows,
		metrics.QueueFull(b.dirs.Opened),
		metrics.Value("offline_partitions", "Partitions that could not be opened because their log dir is offline or their files are corrupt.",
			metrics.Gauge, offlinePartitions),
	)
	for _, f := range b.features {
		rows = append(rows, f.metrics()...)
	}
	return slices.Concat(rows,
		metrics.Network(b.server.Stats),
		metrics.Requests(b.server),
		metrics.Calls(b.calls.Stats),
		metrics.Replication(b.replicas.Node().Stats, b.clock.Now, b.config.Transactions.MaxTimeoutMs),
		metrics.Cleaner(b.cleaner),
		b.data.Metrics(),
		b.status.Metrics(),
		b.telemetry.Metrics(),
		b.transactions.Metrics(),
		b.shares.Metrics(),
		b.shareCoordinator.Metrics(b.shareState),
		b.lagMonitor.Metrics(),
		b.groups.Metrics(),
	)
}

// partitionMetrics collects the metrics of /metrics/partitions. They have a series for each partition, or for each pair of
// a consumer group and a partition.
func (b *Broker) partitionMetrics() []metrics.Metric {
	if !b.config.Cluster.IsBroker {
		return nil
	}
	return append(metrics.Partitions(b.dirs.Opened, b.replicas.Partition), b.groups.OffsetMetric(), b.lagMonitor.PartitionMetric())
}

// Metrics describes the metrics of /metrics and /metrics/partitions, including those that have no series yet. It leaves out
// the metrics that the HTTP server adds.
func (b *Broker) Metrics() []metrics.Metric {
	return append(b.metrics("" /* version */), b.partitionMetrics()...)
}

// startStatus starts the recorder that keeps the broker's recent history for status requests. The status includes the URL
// of the HTTP port, so the HTTP server must have been started.
func (b *Broker) startStatus() {
	switch {
	case b.status == nil: // a node that is only a controller has no recorder
	case b.http == nil:
		b.status.Start(b.running, "")
	case b.config.HTTPUsesTLS():
		b.status.Start(b.running, "https://"+b.http.Addr())
	default:
		b.status.Start(b.running, "http://"+b.http.Addr())
	}
}

// identity returns what the HTTP server reports about the node and its process.
func (b *Broker) identity() status.Identity {
	id := status.Identity{
		ClusterID: b.clusterID, NodeID: b.config.NodeID, Version: b.version, Engine: b.dirs.Describe((*segment.Dir).Engine),
		PID: os.Getpid(), PIDNamespace: status.PIDNamespace(),
	}
	for _, d := range b.dirs.Opened {
		if path, err := filepath.Abs(d.Path()); err == nil {
			id.LogDirs = append(id.LogDirs, path)
		}
	}
	return id
}

// statusSource implements status.Source, from which the status recorder reads the broker's current state.
type statusSource struct{ *Broker }

func (b statusSource) Counters() status.Counters { return status.ReadCounters(b.server, b.dirs.Opened) }
func (b statusSource) Engine() string            { return b.dirs.Describe((*segment.Dir).Engine) }
func (b statusSource) Disks() []status.Disk      { return b.dirs.Disks() }

func (b statusSource) HasTopic(name string) bool { return b.meta.Image().Topic(name) != nil }

func (b statusSource) Lag() (groups []status.Group) {
	for _, g := range b.lagMonitor.Groups() {
		// Identifier shortens a name that is very long or is not valid UTF-8.
		groups = append(groups, status.Group{Name: wire.Identifier(g.Name), Lag: g.Lag})
	}
	return groups
}
