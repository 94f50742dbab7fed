package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"millrace/broker/cluster"
	"millrace/broker/cluster/founding"
	"millrace/broker/cluster/transport"
	"millrace/broker/config"
	"millrace/broker/meta"
	"millrace/net/server"
	"millrace/replication/quorum"
)

// A controller that has only a list of addresses founds a cluster with the listed nodes, or joins theirs; see package
// founding. A founder acts as if foundersFile were its controller.quorum.voters, until the metadata log has recorded the
// voters. It then writes joinFile, and is a member like any other.

// mayFound reports whether the node is such a controller, and has neither metadata nor partitions.
func (b *Broker) mayFound() bool {
	c := b.config.Cluster
	return len(c.Voters) == 0 && c.ControllerListener != "" && b.holdsNothing()
}

// listsOnlyItself reports whether the node is the only voter because its bootstrap servers name no other node.
func (b *Broker) listsOnlyItself() bool {
	c := b.config.Cluster
	configured, _ := b.config.Static("controller.quorum.voters")
	return c.ControllerListener != "" && len(c.Voters) == 1 && configured == ""
}

// formattedVoters returns the first voters that Kafka's format step has left in the log dirs, if any.
func (b *Broker) formattedVoters() ([]config.Voter, error) {
	for _, dir := range b.config.LogDirs {
		voters, err := meta.FormattedVoters(dir, b.config.Cluster.ControllerListenerName)
		if err != nil {
			return nil, fmt.Errorf("find the first voters: %w; format the log dirs again, or empty them", err)
		}
		if len(voters) > 0 {
			return voters, nil
		}
	}
	return nil, nil
}

// listFormattedVoters keeps a node that lists only itself from founding a cluster alone, if it was formatted with other voters.
func (b *Broker) listFormattedVoters() error {
	if !b.listsOnlyItself() || !b.holdsNothing() {
		return nil
	}
	voters, err := b.formattedVoters()
	if !slices.ContainsFunc(voters, func(v config.Voter) bool { return v.ID != b.config.NodeID }) {
		return err
	}
	cfg, err := b.config.AsMember(b.config.NodeID, voterAddresses(voters), "")
	if err != nil {
		return fmt.Errorf("use the first voters of kafka-storage format: %w", err)
	}
	b.config = cfg
	return nil
}

func voterAddresses(voters []config.Voter) (addresses []string) {
	for _, v := range voters {
		addresses = append(addresses, v.Address)
	}
	return addresses
}

// holdsNothing reports whether the log dirs have neither metadata nor partitions.
func (b *Broker) holdsNothing() bool {
	return !slices.ContainsFunc(b.config.LogDirs, func(dir string) bool {
		err := meta.CheckNoPartitions(dir)
		return meta.HasLog(dir) || err != nil && !errors.Is(err, fs.ErrNotExist)
	})
}

// foundOrJoin returns the node's admission to an existing cluster, or else the first voters of a new one. clusterID is that
// of formatted log dirs. It waits for other nodes until ctx ends.
func (b *Broker) foundOrJoin(ctx context.Context, o Options, clusterID string) (a admission, voters []config.Voter, err error) {
	list := b.config.Cluster.Join
	candidate := founding.NewCandidate(b.statement(), list)
	formatted, err := b.formattedVoters()
	if err != nil {
		return a, nil, err
	}
	candidate.UseFormatted(formatted)
	former, hasRecord, err := b.record.read()
	if err != nil {
		return a, nil, err
	}
	candidate.Remember(founding.Cluster{ID: former.clusterID, Members: former.members})
	candidacy := cluster.NewCandidacy(candidate, b.nodes.Inquirer())
	stopListening, err := b.listenAsCandidate(candidacy, clusterID)
	if err != nil {
		return a, nil, err
	}
	defer stopListening()

	var ownEntry string
	locate := func(entries []string) (addresses, ownNames []string) {
		ownEntry = cmp.Or(b.config.ChooseOwnEntry(entries), ownEntry)
		return b.locate(ctx, ownEntry, entries)
	}
	// The first line comes late, because nodes that start together need a moment in any case.
	opened, logged := time.Now(), time.Now().Add(2*time.Second-joinLogInterval)
	for {
		d, err := candidacy.Round(ctx, time.Since(opened) >= cmp.Or(o.ClaimWait, cluster.FounderClaimWait), locate)
		if err != nil {
			return a, nil, b.explainRejection(err)
		}
		if d.Found != nil {
			return admission{ownEntry: ownEntry}, d.Found, nil
		}
		if time.Since(logged) >= joinLogInterval && ctx.Err() == nil {
			logged = time.Now()
			b.reportCandidacy(o, d, hasRecord)
		}
		if len(d.Join) > 0 {
			address := d.Join[int(time.Since(opened)/joinRetryInterval)%len(d.Join)]
			if description, err := b.askToJoin(ctx, address); err == nil {
				stopListening() // or the node would find itself running
				a, err = b.acceptAdmission(ctx, description, address)
				a.ownEntry = ownEntry
				return a, nil, err
			}
		}
		select {
		case <-time.After(joinRetryInterval):
		case <-ctx.Done():
			return a, nil, fmt.Errorf("found or join the cluster at %s: %w", strings.Join(list, ","), context.Cause(ctx))
		}
	}
}

// listenAsCandidate opens the listeners at which other nodes ask and claim this one. stop may be called twice.
func (b *Broker) listenAsCandidate(c *cluster.Candidacy, clusterID string) (stop func(), err error) {
	options := b.transportOptions(clusterID, nil)
	options.BeforeStart = c.Serve
	controller, err := transport.Listen(options)
	if err != nil {
		return nil, err
	}
	if !b.config.Cluster.IsBroker {
		return controller.Close, nil
	}
	l, tcp, err := bindInterBrokerListener(b.config)
	if err != nil {
		controller.Close()
		return nil, err
	}
	options.Cluster.ControllerListener, options.BeforeStart = "", c.ServeBrokerListener
	broker, _ := transport.Listen(options) // it binds nothing
	acceptor := b.nodes.Acceptor(l.Name)
	acceptor.BrokerOnly = true
	release := broker.Borrow(tcp, acceptor)
	return sync.OnceFunc(func() {
		release()
		tcp.Close()
		broker.Close()
		controller.Close()
	}), nil
}

func (b *Broker) reportCandidacy(o Options, d founding.Decision, hasRecord bool) {
	if d.Refused {
		d.Remedy += "; " + b.nodes.Remedy()
	}
	attrs := []any{"reason", d.Reason, "remedy", d.Remedy}
	if hasRecord {
		attrs = append(attrs, "membership_record", b.record.path())
	}
	b.log.Warn("waiting to found or join a cluster", attrs...)
	if o.Starting != nil {
		o.Starting()
	}
}

// locate is the cluster.Locator.
func (b *Broker) locate(ctx context.Context, ownEntry string, entries []string) (addresses, ownNames []string) {
	cfg, err := b.config.WithOwnEntry(ownEntry).AsMember(b.config.NodeID, nil, "")
	if err != nil {
		cfg = b.config // the start reports the error later
	}
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	for _, address := range entries {
		if host, _, _ := net.SplitHostPort(address); b.config.IsOwnName(host) && !onOtherMachine(ctx, address) {
			ownNames = append(ownNames, address)
		}
	}
	return nodeAddresses(cfg), ownNames
}

// statement returns what this process tells candidates while it has no quorum.
func (b *Broker) statement() founding.Statement {
	s := founding.Statement{Process: b.process, NodeID: b.config.NodeID, Addresses: nodeAddresses(b.config), Voters: b.config.Cluster.Voters}
	if !b.config.HasNodeID() && len(s.Voters) == 0 {
		s.NodeID = founding.NoNodeID
	}
	return s
}

// firstVoterStatement returns the statement of a node that needs other voters to found its quorum, and otherwise nil.
func (b *Broker) firstVoterStatement() *founding.Statement {
	c := b.config.Cluster
	if !c.IsController || len(c.Voters) < 2 || slices.ContainsFunc(b.config.LogDirs, quorum.HasJoined) {
		return nil
	}
	return new(b.statement())
}

// recordAgreement makes the node a founder, durably.
func (b *Broker) recordAgreement(ownEntry string, voters []config.Voter) error {
	f := admission{nodeID: b.config.NodeID, ownEntry: ownEntry}
	for _, v := range voters {
		f.members = append(f.members, v.String())
	}
	b.log.Info("the listed controllers have agreed to found a cluster", "voters", strings.Join(f.members, ","))
	return b.becomeFounder(f)
}

// becomeFounder makes the voters in f, which is the content of foundersFile, the node's configuration.
func (b *Broker) becomeFounder(f admission) error {
	if b.config.NodeID != f.nodeID {
		return f.otherNodeError(b.config.NodeID)
	}
	cfg, err := b.config.WithOwnEntry(f.ownEntry).AsFounder(f.members)
	if err != nil {
		return fmt.Errorf("use the first voters in %s: %w", foundersFile, err)
	}
	b.config = cfg
	return b.files.write(foundersFile, f)
}

// settleVoters does what is left to do for a node without configured voters once it has started.
func (b *Broker) settleVoters() {
	c := b.config.Cluster
	if c.Founding {
		b.membersFileWriter.Go(b.finishFounding)
	}
	if c.AutoJoin {
		self := server.Client{ID: "controller.quorum.auto.join.enable", Principal: server.Principal{Name: fmt.Sprint("Node:", b.config.NodeID)},
			Listener: &server.Listener{Name: c.ControllerListenerName}}
		b.membersFileWriter.Go(func() { b.client.BecomeVoter(b.running, self, b.audit.Answered) })
	}
}

// finishFounding writes joinFile as soon as the metadata log has the voters.
func (b *Broker) finishFounding() {
	for members, changed := b.meta.Quorum().Members(); !members.Recorded; members, changed = b.meta.Quorum().Members() {
		select {
		case <-changed:
		case <-b.running.Done():
			return
		}
	}
	addresses := slices.Concat(b.config.Cluster.Join, voterAddresses(b.config.Cluster.Voters))
	slices.Sort(addresses)
	a := admission{nodeID: b.config.NodeID, clusterID: b.clusterID, members: slices.Compact(addresses), ownEntry: b.config.OwnEntry()}
	if err := b.files.write(joinFile, a); err != nil {
		b.log.Warn("failed to record in the log dirs that the cluster was founded; the next start tries again", "err", err)
	}
}
