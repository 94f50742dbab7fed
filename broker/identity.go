package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"millrace/broker/cluster"
	"millrace/replication/quorum"
)

// A node that is configured as the only voter needs no other node to start. If it has lost what it knew about the nodes
// that joined it, it would serve as a second cluster at the address of a member. Three things prevent that. It keeps their
// addresses in membersFile, in case it loses only the metadata log, and in a memberRecord, in case it loses the log dirs.
// In case it loses the machine, the other nodes keep telling its address that it is a member (cluster.Claim), so it listens
// for a moment before it serves.

// claimedError stops a node that another cluster counts as a member.
type claimedError struct{ admission }

func (e claimedError) Error() string {
	return fmt.Sprintf("the cluster %s has its node %d at this node's address, but the log dirs hold another cluster; one of the two was "+
		"probably founded while disks were empty or not mounted, and both may have records, which millrace dump --records shows; to join "+
		"that cluster, copy what you need, empty the log dirs and start the node with --join %s --set node.id=%[2]d; to keep the cluster "+
		"in the log dirs instead, give it another address or stop the other cluster, and remove %s from each log dir", e.clusterID, e.nodeID, e.members[0], claimFile)
}

// claimed handles a Claim from another cluster. Addresses get reused, so the node stops only if it may have founded its
// cluster by mistake. A cluster that others have joined does not give way to the remains of one without a controller.
func (b *Broker) claimed(c cluster.Claim) {
	cfg := b.config
	founder := cfg.Cluster.ListsOnly(cfg.NodeID) || b.files.Exists(foundersFile)
	if cfg.HasNodeID() && cfg.NodeID != c.NodeID {
		return
	}
	if !founder || !c.HasLeader && !b.meta.Members().Alone {
		b.firstIgnoredClaim.Do(func() {
			b.log.Warn("a node of another cluster counts this node as a member; this cluster may have been founded on disks that were empty by mistake",
				"its_cluster.id", c.ClusterID, "address", c.Others[0],
				"remedy", "to return to the other cluster, stop this one and see the log of that node; otherwise stop that node")
		})
		return
	}
	b.firstClaim.Do(func() {
		a := admission{nodeID: c.NodeID, clusterID: c.ClusterID, members: c.Others}
		b.fail(errors.Join(claimedError{a}, b.files.write(claimFile, a)))
	})
}

// checkIdentity fails if another node knows that this one must not serve. The node's port must be open.
func (b *Broker) checkIdentity(ctx context.Context, claimWait time.Duration) error {
	if err := b.client.CompareHistories(ctx); err != nil {
		return err
	}
	return b.awaitClaims(ctx, claimWait)
}

// awaitClaims gives other nodes the time to find a node that votes alone.
func (b *Broker) awaitClaims(ctx context.Context, wait time.Duration) error {
	voters := b.meta.Members().Voters
	if len(voters) != 1 || int32(voters[0].ID) != b.config.NodeID || interBrokerPort(b.config) == 0 {
		return nil
	}
	select {
	case <-time.After(cmp.Or(wait, cluster.ClaimWait)):
	case <-b.meta.Quorum().Done():
	case <-ctx.Done():
		return context.Cause(ctx)
	case err := <-b.failed:
		return err
	}
	return b.meta.Quorum().Status().Excluded
}

// joinInstead undoes a start that has founded a cluster in empty log dirs and has served no request. The next start joins
// the cluster that has claimed the node. After a crash, claimFile keeps the node from starting.
func (f nodeFiles) joinInstead(a admission) error {
	if err := f.RemoveAllExcept(claimFile); err != nil {
		return err
	}
	if err := f.write(joinFile, a); err != nil {
		return err
	}
	return f.Remove(claimFile)
}

// checkNodeFiles refuses to start a node that an earlier run has found not to belong where it is.
func (b *Broker) checkNodeFiles() error {
	a, claimed, err := b.files.read(claimFile)
	if claimed {
		return claimedError{a}
	}
	if err != nil {
		return err
	}
	a, drained, err := b.files.read(drainedFile)
	switch {
	case !drained:
		return err
	case b.config.Cluster.Standalone():
		return fmt.Errorf("node %d was drained and has left the cluster %s; to start a new single node, remove %s; to join that "+
			"cluster again as an empty broker, add --join %s", a.nodeID, a.clusterID, strings.Join(b.config.LogDirs, " and "), a.members[0])
	}
	b.log.Warn("this node was drained and has left its cluster; joining it again as an empty broker", "cluster.id", a.clusterID)
	if b.checkOnly {
		return nil
	}
	return b.files.Remove(drainedFile)
}

// otherMembers returns this node's identity with the addresses of the other voters and brokers.
func (b *Broker) otherMembers() admission {
	a := admission{nodeID: b.config.NodeID, clusterID: b.clusterID}
	for _, m := range b.client.Members() {
		if m.ID != a.nodeID {
			a.members = append(a.members, m.Address)
		}
	}
	return a
}

func (b *Broker) recordDrained() {
	a := b.otherMembers()
	if len(a.members) == 0 {
		return
	}
	if err := b.files.write(drainedFile, a); err != nil {
		b.log.Warn("failed to record in the log dirs that the node was drained", "err", err)
	}
}

// membersRetryInterval is the pause after a failure to write membersFile.
const membersRetryInterval = 10 * time.Second

// keepMembers keeps the memberRecord up to date until the node stops, and also membersFile if inLogDirs is set. The image
// must be up to date.
func (b *Broker) keepMembers(inLogDirs bool) {
	var stored *admission
	for b.running.Err() == nil && b.meta.Quorum().Err() == nil {
		version, a := b.meta.Image().Version, b.otherMembers()
		if stored == nil || !slices.Equal(a.members, stored.members) {
			if err := b.storeMembers(a, inLogDirs); err != nil {
				b.log.Warn("failed to record the other members in the log dirs; without its metadata log, the node would need --join", "err", err)
				select {
				case <-time.After(membersRetryInterval):
				case <-b.running.Done():
				}
				continue
			}
			stored = &a
		}
		_ = b.meta.AwaitApplied(b.running, version+1) // the loop's condition covers its errors
	}
	if b.files.Exists(drainedFile) {
		b.storeMemberRecord(admission{})
	}
}

func (b *Broker) storeMembers(a admission, inLogDirs bool) error {
	b.storeMemberRecord(a)
	if !inLogDirs {
		return nil
	}
	return b.files.storeMembers(membersFile, a)
}

// storeMemberRecord does not retry, because many containers have no writable directory apart from the log dirs.
func (b *Broker) storeMemberRecord(a admission) {
	if err := b.record.store(a); err != nil {
		b.log.Info("failed to record the node's membership outside the log dirs; set XDG_STATE_HOME to a writable directory", "err", err)
	}
}

// formerMembers returns the content of membersFile, if the node is no longer a member of any quorum by its metadata log.
func (b *Broker) formerMembers() (a admission, found bool, err error) {
	if slices.ContainsFunc(b.config.LogDirs, quorum.HasJoined) {
		return a, false, nil
	}
	return b.files.read(membersFile)
}
