package broker

import (
	"fmt"
	"time"

	"millrace/broker/base/metrics"
	"millrace/broker/base/metrics/condition"
)

// A condition is one thing that is wrong with a node, with a severity and a message for the operator. This file collects
// the conditions from the node's components, for the health checks, the metrics and DescribeCluster. The Check method of
// a component adds its findings to the list that it is given.
//
//	conditions           returns everything that is wrong with the node
//	readinessConditions  returns the subset that cheap checks find
//	unreadyConditions    returns the subset of those that should send clients to other nodes
//	checkReady           fails if there are unreadyConditions, or if the file of definitions is not applied yet
//	checkInSync          fails as checkReady does, and also while a replica is catching up

// readinessConditions returns the conditions of the node's disks, memory and membership. Only these checks may report the
// severity condition.Unready, which tells clients to use other nodes. They run for every health probe and every page of the
// console, so they must neither visit partitions nor wait for a disk.
func (b *Broker) readinessConditions() (l condition.List) {
	if !b.started.Load() {
		return condition.List{condition.New(condition.Unready, condition.Starting, "the node is starting; its log says what it waits for")}
	}
	b.dirs.CheckDirs(&l)
	b.dirs.CheckMetadataLog(&l, b.meta.Quorum())
	controllerStalled := b.controller != nil && b.controller.Stalled()
	b.member.Check(&l, controllerStalled)
	b.memoryWatch.Check(&l)
	return l
}

// conditions returns everything that is wrong with this node. No check may wait for a disk or for another node.
func (b *Broker) conditions() condition.List {
	l := b.readinessConditions()
	if l.Has(condition.Starting) {
		return l // the components below may not exist yet
	}
	l = append(l, b.pendingDefinitions()...)
	condition.CheckOpenFiles(&l, clientFileLimit())
	for _, err := range b.misspelledKeys { // config keys that are probably misspelled
		l.Add(condition.New(condition.Warning, condition.ConfigMisspelled, "%v, and restart the node", err))
	}
	b.clock.Status().Check(&l)
	b.tls.Check(&l, time.Now())
	if b.controller != nil {
		b.controller.Check(&l)
	}
	if b.config.Cluster.IsBroker {
		b.checkBrokerRole(&l)
	}
	return l
}

// checkBrokerRole adds the conditions of the components that only a broker has.
func (b *Broker) checkBrokerRole(l *condition.List) {
	condition.CheckEventLoops(l, b.server)
	condition.CheckRefusals(l, b.server.LastRefusal())
	condition.CheckStateLimits(l, b.groups.Refusals(), b.transactions.Refusals(), b.shares.Refusals(), b.shareCoordinator.Refusals())
	b.lifecycle.CheckLinks(l)
	// A transaction counts as hanging if it has been idle for longer than the largest transaction timeout, plus the
	// time that its coordinator gets to abort it.
	hangingBeforeMs := b.clock.Now().Add(-metrics.LateTransactionMargin).UnixMilli() - int64(b.config.Transactions.MaxTimeoutMs)
	b.replicas.Check(l, hangingBeforeMs)
	b.groups.CheckOutages(l, "groups")
	b.transactions.CheckOutages(l, "transactions")
	b.shareCoordinator.CheckOutages(l, "share groups")
	b.transactions.CheckOverdue(l)
	b.lagMonitor.Check(l)
	b.shares.Check(l)
	for _, f := range b.features {
		f.checkHealth(l)
	}
}

// pendingDefinitions returns a condition until the node's file of definitions (the YAML file of `millrace apply`) is
// applied. That condition fails the health checks. It is not among the unreadyConditions, because the node's metadata and
// replicas are current, so clients may use the node.
func (b *Broker) pendingDefinitions() condition.List {
	if !b.hasPendingDefinitions() {
		return nil
	}
	return condition.List{condition.New(condition.Problem, condition.DefinitionsPending, "the node has not applied its file of definitions yet; its log says why")}
}

// checkReady answers /readyz.
func (b *Broker) checkReady() error {
	return append(b.unreadyConditions(), b.pendingDefinitions()...).Err()
}

// unreadyConditions returns the conditions that should send clients to other nodes.
func (b *Broker) unreadyConditions() condition.List { return b.readinessConditions().Unready() }

// checkInSync returns an error unless the node is ready and its replicas have caught up. Once it returns nil, a rolling
// restart may stop the next node.
func (b *Broker) checkInSync() error {
	if err := b.checkReady(); err != nil {
		return err
	}
	if n := b.meta.Image().CatchingUp(b.config.NodeID); n > 0 {
		return fmt.Errorf("replicas on this node that are not in sync: %d; `millrace cluster status` lists them", n)
	}
	return nil
}

// conditionReport returns the report for a scope:
//   - Node: all conditions of this node.
//   - Controllers: the reports of the voters that are not brokers, which clients cannot reach.
//   - Readiness, or any other scope: the conditions that make this node unready.
func (b *Broker) conditionReport(scope condition.Scope) condition.Report {
	r := condition.Report{Node: b.config.NodeID}
	switch scope {
	case condition.Node:
		r.Conditions, r.Version = b.conditions(), b.version
	case condition.Controllers: // their reports are added at the end
	default:
		r.Conditions = b.unreadyConditions()
	}
	// Report the version of the metadata on which the node acts. On a broker, that is the metadata that has been applied to
	// its replicas, which can be older than the latest.
	r.MetadataVersion = b.meta.Image().Version
	if b.started.Load() && b.config.Cluster.IsBroker {
		r.MetadataVersion = b.replicas.Applied().Version
	}
	if scope == condition.Controllers {
		r.Controllers = b.client.ControllerConditions(b.running)
	}
	return r
}

// Liveness is the result of Broker.Ping.
type Liveness struct {
	// LoopsAnswered says for each event loop whether it has answered the previous ping. A node that is only a controller
	// has no event loops.
	LoopsAnswered []bool
	// Writers has an element for each log dir that is online.
	Writers []WriterLiveness
}

// WriterLiveness describes the writer of a log dir, the goroutine that writes its appends to disk.
type WriterLiveness struct {
	Dir string
	// Answered is true if the writer has answered the previous ping, or is waiting for its disk.
	Answered bool
	// Stalled is true while the log dir completes none of its operations.
	Stalled bool
}

// Ping sends a ping to each event loop and to the writer of each log dir, and reports which of them have answered the
// previous Ping. It does not wait for them. It must not be called after Shutdown.
func (b *Broker) Ping() Liveness {
	var l Liveness
	if b.server != nil {
		l.LoopsAnswered = b.server.Ping()
	}
	for _, d := range b.dirs.Opened {
		if d.Err() == nil {
			l.Writers = append(l.Writers, WriterLiveness{Dir: d.Path(), Answered: d.PingWriter(), Stalled: d.Stalled()})
		}
	}
	return l
}
