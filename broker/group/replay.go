package group

import (
	"bytes"
	"fmt"

	"millrace/broker/coordinator"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Replay applies one record. It skips records of other group protocols. It logs and skips a record that cannot be
// decoded, because failing the load would leave all groups of the partition without a coordinator for good.
func (sh *shard) Replay(key, value []byte) error {
	if err := sh.replay(key, value); err != nil {
		sh.skipUnreadable(key, err)
	}
	return nil
}

// ReplayOpen restores the pending offsets.
func (sh *shard) ReplayOpen(records []coordinator.OpenRecord) {
	for _, r := range records {
		if err := sh.replayPending(r); err != nil {
			sh.skipUnreadable(r.Key, err)
		}
	}
}

func (sh *shard) skipUnreadable(key []byte, err error) {
	if sh.unreadable++; sh.unreadable <= maxUnreadableLogged {
		sh.svc.log.Error("skipping unreadable record in "+OffsetsTopic, "partition", sh.Index,
			"key", string(key[:min(len(key), 100)]), "err", err)
	}
}

// maxUnreadableLogged bounds how many unreadable records of one partition are logged.
const maxUnreadableLogged = 10

func (sh *shard) replay(key, value []byte) error {
	k, err := decodeKey(key)
	if err != nil {
		return err
	}
	switch owner := coordinator.PartitionFor(k.group, sh.Partitions); {
	case k.kind == otherKind:
		return nil
	case owner != sh.Index:
		return sh.misplaced.add(owner, k, value)
	case k.kind == groupKind:
		return sh.replayGroup(k.group, value)
	}
	return sh.replayOffset(k, value)
}

func (sh *shard) replayOffset(k recordKey, value []byte) error {
	if value == nil {
		if g := sh.groups[k.group]; g != nil {
			g.dropOffset(k.topic, k.partition)
			g.removeIfUnused()
		}
		return nil
	}
	o, err := decodeOffset(value)
	if err != nil {
		return err
	}
	sh.groupOfOffset(k).setOffset(k.topic, k.partition, o)
	return nil
}

func (sh *shard) replayPending(r coordinator.OpenRecord) error {
	k, err := decodeKey(r.Key)
	if err != nil || k.kind != offsetKind {
		return err
	}
	if owner := coordinator.PartitionFor(k.group, sh.Partitions); owner != sh.Index {
		return fmt.Errorf("offset of an open transaction belongs in partition %d and cannot be moved", owner)
	}
	o, err := decodeOffset(r.Value)
	if err != nil {
		return err
	}
	sh.groupOfOffset(k).addPendingOffset(k.topicPartition, pendingOffset{o, r.ProducerID, r.Superseded})
	return nil
}

// groupOfOffset returns the group of a replayed offset. A group that only commits offsets has no record of its own.
func (sh *shard) groupOfOffset(k recordKey) *group {
	g := sh.groups[k.group]
	if g == nil {
		g = sh.newGroup(k.group)
		g.stateSinceMs = -1
	}
	return g
}

func (sh *shard) replayGroup(id string, value []byte) error {
	g := sh.groups[id]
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
		g = sh.newGroup(id)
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
		g.sh.Disarm(&m.session)
	}
	for _, p := range g.pending {
		g.sh.Disarm(&p.session)
	}
	g.sh.Disarm(&g.joinTimer)
	g.sh.Disarm(&g.syncTimer)
	g.state = Dead
	idle := g.idleWaiters
	g.idleWaiters = nil
	for _, f := range idle {
		f()
	}
}
