package broker

import (
	"os"
	"path/filepath"

	"millrace/broker/metrics/status"
	"millrace/net/latency"
	"millrace/net/server"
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

func (b statusSource) Counters() status.Counters {
	network := b.server.Stats()
	c := status.Counters{Requests: network.Requests, Connections: network.Connections}
	for _, n := range b.server.Errors() {
		c.Errors += n
	}
	for key, d := range b.server.Durations() {
		if key == wire.KeyProduce {
			c.Produce.Total = d
		}
		break // Produce has the first key
	}
	for key, d := range b.server.Phases() {
		api := &c.Produce
		if key.APIKey == wire.KeyFetch {
			api = &c.Fetch
		}
		phases := [...]*latency.Histogram{
			server.PhaseQueue: &api.Queue, server.PhaseDisk: &api.Disk, server.PhaseReplication: &api.Replication, server.PhaseSend: &api.Send,
		}
		*phases[key.Phase] = d
	}
	for _, d := range b.dirs.Opened {
		s := d.Stats()
		c.Disks = append(c.Disks, status.DiskCounters{WrittenBytes: s.WrittenBytes, Writes: s.WriteLatency})
	}
	return c
}

func (b statusSource) Lag() (groups []status.Group) {
	for _, g := range b.lag.Groups() {
		groups = append(groups, status.Group{Name: wire.Identifier(g.Name), Lag: g.Lag})
	}
	return groups
}

func (b statusSource) Disks() (disks []status.Disk) {
	for _, d := range b.dirs.Opened {
		disk := status.Disk{Path: d.Path(), State: "online"}
		switch {
		case d.Err() != nil:
			disk.State = "offline"
		case d.Stalled(): // its file system may not answer
			disk.State = "stalled"
		default:
			disk.TotalBytes, disk.FreeBytes = d.Usage()
		}
		disks = append(disks, disk)
	}
	for _, l := range b.dirs.Lost {
		disks = append(disks, status.Disk{Path: l.Path, State: "offline"})
	}
	return disks
}
