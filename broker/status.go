package broker

import (
	"os"
	"path/filepath"

	"millrace/broker/metrics/status"
	"millrace/net/wire"
	"millrace/segment"
)

// startStatus begins to record the history of a broker. It follows the start of the HTTP server, whose address it reports.
func (b *Broker) startStatus() {
	switch {
	case b.status == nil:
	case b.http == nil:
		b.status.Start(b.running, "")
	case b.config.HTTPUsesTLS():
		b.status.Start(b.running, "https://"+b.http.Addr())
	default:
		b.status.Start(b.running, "http://"+b.http.Addr())
	}
}

func (b *Broker) identity(version string) status.Identity {
	id := status.Identity{
		ClusterID: b.clusterID, NodeID: b.config.NodeID, Version: version, Engine: b.dirs.Describe((*segment.Dir).Engine),
		PID: os.Getpid(), PIDNamespace: status.PIDNamespace(),
	}
	for _, d := range b.dirs.Opened {
		if path, err := filepath.Abs(d.Path()); err == nil {
			id.LogDirs = append(id.LogDirs, path)
		}
	}
	return id
}

// statusSource implements status.Source.
type statusSource struct{ *Broker }

func (b statusSource) Counters() status.Counters { return status.ReadCounters(b.server, b.dirs.Opened) }
func (b statusSource) Disks() []status.Disk      { return b.dirs.Disks() }

func (b statusSource) Lag() (groups []status.Group) {
	for _, g := range b.lag.Groups() {
		groups = append(groups, status.Group{Name: wire.Identifier(g.Name), Lag: g.Lag})
	}
	return groups
}
