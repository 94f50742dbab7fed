package group

import (
	"bytes"
	"errors"

	"millrace/broker/coordinator"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// replay rebuilds a shard from the records of its partition.
type replay struct {
	sh         *shard
	epoch      int // the shard's epoch when the load began; the load stops if it changes
	unreadable int // number of records that could not be decoded
	misplaced  misplacedGroups
}

// record applies one record. It skips records of other group protocols. It logs and skips a record that cannot be
// decoded, because failing the load would leave all groups of the partition without a coordinator for good.
func (r *replay) record(key, value []byte) error {
	err := r.apply(key, value)
	if err == nil || errors.Is(err, kerr.NotCoordinator) {
		return err
	}
	if r.unreadable++; r.unreadable <= maxUnreadableLogged {
		r.sh.svc.log.Error("skipping unreadable record in "+OffsetsTopic, "partition", r.sh.index,
			"key", string(key[:min(len(key), 100)]), "err", err)
	}
	return nil
}

// maxUnreadableLogged bounds how many unreadable records of one partition are logged.
const maxUnreadableLogged = 10

func (r *replay) apply(key, value []byte) error {
	k, err := decodeKey(key)
	if err != nil {
		return err
	}
	r.sh.lock()
	defer r.sh.unlock()
	if r.sh.epoch != r.epoch || r.sh.svc.stopping() { // shutdown does not wait for a large partition
		return kerr.NotCoordinator
	}
	switch owner := coordinator.PartitionFor(k.group, r.sh.partitions); {
	case k.kind == otherKind:
		return nil
	case owner != r.sh.index:
		return r.misplaced.add(owner, k, value)
	case k.kind == groupKind:
		return r.group(k.group, value)
	}
	return r.offset(k, value)
}

func (r *replay) offset(k recordKey, value []byte) error {
	g := r.sh.groups[k.group]
	if value == nil {
		if g != nil {
			g.dropOffset(k.topic, k.partition)
			g.removeIfUnused()
		}
		return nil
	}
	o, err := decodeOffset(value)
	if err != nil {
		return err
	}
	if g == nil {
		g = r.sh.newGroup(k.group)
		g.stateSinceMs = -1
	}
	g.setOffset(k.topic, k.partition, o)
	return nil
}

func (r *replay) group(id string, value []byte) error {
	g := r.sh.groups[id]
	if value == nil {
		if g != nil {
			g.clearMembers()
			g.generation, g.protocolType, g.protocol, g.leader = 0, "", "", ""
			g.state, g.stateSinceMs, g.persisted = Empty, -1, false
			g.removeIfUnused()
		}
		return nil
	}
	v, err := decodeGroup(value)
	if err != nil {
		return err
	}
	if g == nil {
		g = r.sh.newGroup(id)
	}
	g.install(v)
	return nil
}

// clearMembers drops all members without answering them. No requests wait during a load.
func (g *group) clearMembers() {
	clear(g.members)
	clear(g.static)
	clear(g.supported)
	g.leader = ""
}

// install sets the group to the state in a metadata record.
func (g *group) install(v *kmsg.GroupMetadataValue) {
	g.clearMembers()
	g.persisted = true
	g.generation, g.protocolType, g.protocol = v.Generation, v.ProtocolType, ""
	if v.Protocol != nil {
		g.protocol = *v.Protocol
	}
	for _, x := range v.Members {
		m := &member{
			id: x.MemberID, instance: x.InstanceID, clientID: x.ClientID, clientHost: x.ClientHost,
			sessionMs: x.SessionTimeoutMillis, rebalanceMs: x.RebalanceTimeoutMillis,
			protocols:  []protocol{{g.protocol, bytes.Clone(x.Subscription)}},
			assignment: bytes.Clone(x.Assignment),
		}
		if v.Version == 0 || m.rebalanceMs < 0 {
			m.rebalanceMs = m.sessionMs
		}
		g.add(m)
	}
	g.state = Empty
	if len(g.members) > 0 {
		g.state = Stable
		g.leader = ""
		if v.Leader != nil {
			g.leader = *v.Leader
		}
	}
	g.stateSinceMs = v.CurrentStateTimestamp
}

// resume starts the timers of a loaded group. Each member gets a full session timeout, because it could not send
// heartbeats while the partition had no coordinator. An interrupted rebalance starts again.
func (g *group) resume() {
	if g.state != Stable {
		return
	}
	g.updateSubscriptions()
	for _, m := range g.members {
		g.resetSession(m)
	}
	interrupted := g.leader == ""
	if interrupted {
		g.leader = g.membersInJoinOrder()[0].id
	}
	if interrupted || int32(len(g.members)) > g.sh.svc.opts.Config.MaxSize {
		g.prepareRebalance("the coordinator was loaded during a rebalance")
	}
}

// abandon stops the group's timers and answers all waiting requests with NOT_COORDINATOR.
func (g *group) abandon() {
	for _, m := range g.members {
		g.answerJoinError(m, kerr.NotCoordinator)
		g.answerSyncError(m, kerr.NotCoordinator)
		g.sh.disarm(&m.session)
	}
	for _, p := range g.pending {
		g.sh.disarm(&p.session)
	}
	g.sh.disarm(&g.joinTimer)
	g.sh.disarm(&g.syncTimer)
	g.state = Dead
	idle := g.idleWaiters
	g.idleWaiters = nil
	for _, f := range idle {
		f()
	}
}
