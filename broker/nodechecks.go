package broker

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"millrace/broker/meta"
	"millrace/broker/metrics/condition"
	"millrace/net/server"
	"millrace/replication/election"
	"millrace/replication/isr"
)

// checkDirs finds the log dirs that are offline, stalled, full or slow. One that is offline does not make the node unready,
// because its partitions have moved to other nodes and the rest are served.
func (b *Broker) checkDirs(l *condition.List) {
	offline := func(path string, err error) {
		l.Add(condition.New(condition.Problem, condition.DirOffline, "log dir %s is offline (%v); repair or replace its disk, and restart the node", path, err).About(path))
	}
	for _, d := range b.dirs.Opened {
		left, hasSpace := d.HasSpaceAgain()
		switch path := d.Path(); {
		case d.Err() != nil:
			offline(path, d.Err())
		case d.Stalled():
			l.Add(condition.New(condition.Unready, condition.DirStalled, "log dir %s is stalled: its disk completes no operations; check the disk", path).About(path))
		case d.Full() && !hasSpace:
			l.Add(condition.New(condition.Problem, condition.DirFull, "log dir %s is full: it has refused a write within the last minute; trim topics or add space", path).About(path))
		case d.Slow():
			l.Add(condition.New(condition.Problem, condition.DirSlow, "log dir %s is slow: its disk completes no write for most of the time; check the disk", path).About(path))
		case hasSpace:
			l.Add(condition.New(condition.Warning, condition.DirFull,
				"log dir %s was full and has space again; wait %v, until elections and moves stop avoiding it", path, left.Truncate(time.Second)+time.Second).About(path))
		}
	}
	for _, d := range b.dirs.Lost {
		offline(d.Path, d.Err)
	}
}

// checkMetadataLog finds a metadata log that cannot be written. A standalone broker then still serves its partitions, but
// eventually runs out of producer IDs.
func (b *Broker) checkMetadataLog(l *condition.List) {
	q, path := b.meta.Quorum(), b.dirs.Metadata.Path()
	switch {
	case b.dirs.Metadata.Err() != nil || q.Err() != nil:
		l.Add(condition.New(condition.Unready, condition.MetadataLogFailed,
			"the metadata log in %s is offline: topic changes, config changes and new producers are refused; the node's log says why, and a restart ends it", path))
	case q.NoSpace() != nil || q.Held() != nil:
		l.Add(condition.New(condition.Problem, condition.MetadataLogFull, "the metadata log in %s cannot grow, because its disk is full; trim topics or add space", path))
	case q.Status().StorageStalled:
		l.Add(condition.New(condition.Problem, condition.MetadataLogStalled, "the metadata log in %s is stalled: its writes do not complete; check the disk", path).IfLasting())
	}
}

// checkMembership finds that the node is cut off from its cluster.
func (b *Broker) checkMembership(l *condition.List) {
	leadership, _ := b.meta.Leadership()
	self, registered := b.meta.Image().Broker(b.config.NodeID)
	switch {
	case leadership.Leader < 0:
		l.Add(condition.New(condition.Unready, condition.NoController,
			"no controller can be reached, so topics cannot be changed, and a partition fails if any of its in-sync replicas is down; a majority of the voters must be running and connected").IfLasting())
	case b.controller != nil && b.controller.Stalled():
		l.Add(condition.New(condition.Unready, condition.NoController,
			"the controller of this node is stuck in a decision, so it can neither fence brokers nor elect leaders; the node's log names the decision"))
	case !b.config.Cluster.IsBroker:
	case !registered || self.Status != election.Active:
		l.Add(condition.New(condition.Unready, condition.Fenced, "the broker is fenced or shutting down, so it leads no partitions"))
	}
	why := b.client.WhyNotCurrent()
	if b.config.Cluster.IsBroker && why != "" && leadership.Leader >= 0 {
		l.Add(condition.New(condition.Unready, condition.NotCurrent, "the broker is not current and may refuse clients, because %s", why).IfLasting())
	}
}

// loopStuckAfter is how long an event loop may leave a task waiting.
const loopStuckAfter = time.Second

// checkEventLoops finds event loops that do not run. It waits for up to loopStuckAfter.
func (b *Broker) checkEventLoops(l *condition.List) {
	if n := b.server.StuckLoops(loopStuckAfter); n > 0 {
		l.Add(condition.New(condition.Problem, condition.EventLoopStuck,
			"%d event loops serve none of their connections; take a profile with `millrace profile`, and restart the node", n).IfLasting())
	}
}

// checkLinks finds the active brokers that this broker cannot reach.
func (b *Broker) checkLinks(l *condition.List) {
	for _, id := range b.lifecycle.Unreachable() {
		l.Add(condition.New(condition.Problem, condition.BrokerUnreachable,
			"broker %d cannot be reached from here; check the network, and its inter-broker listener", id).About(fmt.Sprint(id)).IfLasting())
	}
}

// checkOpenFiles finds that the process can open no file, or refuses connections to keep descriptors for its logs. A new
// descriptor has the lowest free number, which is what the listeners go by.
func checkOpenFiles(l *condition.List) {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err == nil {
		_ = unix.Close(fd) // nothing was written
	}
	limit := filesForClients()
	if errors.Is(err, unix.EMFILE) || errors.Is(err, unix.ENFILE) || limit > 0 && fd >= limit {
		l.Add(condition.New(condition.Problem, condition.OutOfFiles, "new connections are refused for lack of file descriptors; raise LimitNOFILE or ulimit -n"))
	}
}

// checkRefusals finds that a connection limit has been reached in the last minute.
func checkRefusals(l *condition.List, last *server.Refusal) {
	if last != nil && time.Since(last.At) < time.Minute {
		l.Add(condition.New(condition.Warning, condition.ConnectionsRefused,
			"connections of %.256s are refused (%v), and %.256s has the most; see the console's Clients page or run millrace client list --summary",
			last.User, last.Limit, last.Largest))
	}
}

// checkStateLimits finds the limits on what the node keeps for clients that have refused a request in the last minute.
func (b *Broker) checkStateLimits(l *condition.List) {
	for _, last := range slices.Concat(b.groups.Refusals(), b.transactions.Refusals(), b.shares.Refusals(), b.shareCoordinator.Refusals()) {
		if time.Since(last.At) < time.Minute {
			l.Add(condition.New(condition.Warning, condition.LimitReached,
				"requests of %.256s are refused, because its share of %s is used up; delete what it no longer needs, or raise that limit or the memory limit",
				last.User, last.Limit).About(last.Limit))
		}
	}
}

// checkElections finds, on the active controller, what each partition without a leader waits for.
func (b *Broker) checkElections(l *condition.List) {
	leadership, _ := b.meta.Leadership()
	if !leadership.Active {
		return
	}
	im := b.meta.Image()
	state := im.ElectionState()
	for p := range state.Partitions() {
		if p.Leader == isr.NoLeader {
			topic := im.TopicByID(meta.ID(p.ID.Topic)).Name
			l.Add(condition.New(condition.Problem, condition.NoLeader,
				"%s-%d has no leader: %s", topic, p.ID.Index, election.WhyLeaderless(state, p)).AboutPartition(topic, p.ID.Index).IfLasting())
		}
	}
}

// checkSpareReplicas finds, on the active controller, the replicated topics that a restart of one broker would stop.
func (b *Broker) checkSpareReplicas(l *condition.List) {
	leadership, _ := b.meta.Leadership()
	if !leadership.Active {
		return
	}
	for _, t := range b.meta.Image().Topics() {
		var needed []int32
		for i := range t.Partitions {
			if s := t.PartitionState(int32(i)); s.ReplicationFactor() > 1 && s.EffectiveMinISR() == s.ReplicationFactor() {
				needed = append(needed, s.Replicas...)
			}
		}
		if len(needed) == 0 {
			continue
		}
		slices.Sort(needed)
		c := condition.New(condition.Warning, condition.NoSpareReplica,
			"topic %s needs all its replicas (min.insync.replicas=%d), so a restart of any of the brokers %v stops its writes with acks=all; add a replica, or lower that config",
			t.Name, t.Config.MinInSyncReplicas, slices.Compact(needed)).About(t.Name)
		c.Topic = t.Name
		l.Add(c)
	}
}

// checkMoves finds, on the active controller, why a balance or a drain starts no further moves.
func (b *Broker) checkMoves(l *condition.List) {
	w := b.controller.MovesWait()
	if w.Reason != "" {
		c := condition.New(condition.Warning, condition.MovesWaiting, "%s", w.Reason)
		c.Topic = w.Topic
		l.Add(c)
	}
}
