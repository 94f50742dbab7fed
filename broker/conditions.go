package broker

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	"millrace/broker/coordinator"
	"millrace/broker/meta"
	"millrace/broker/metrics"
	"millrace/broker/metrics/condition"
	"millrace/broker/security/auth"
	"millrace/net/server"
)

// readinessConditions returns the conditions of the node's disks, memory and membership. Only these checks may find a
// condition that is condition.Unready. They run for every probe and every page of the console, so they must neither
// visit partitions nor wait for a disk.
func (b *Broker) readinessConditions() (l condition.List) {
	if !b.started.Load() {
		return condition.List{condition.New(condition.Unready, condition.Starting, "the node is starting; its log says what it waits for")}
	}
	b.dirs.CheckDirs(&l)
	b.dirs.CheckMetadataLog(&l, b.meta.Quorum())
	b.member.Check(&l, b.controller != nil && b.controller.Stalled())
	b.memoryWatch.Check(&l)
	return l
}

// conditions returns everything that is wrong with this node. No check may wait for a disk or for another node.
func (b *Broker) conditions() condition.List {
	l := b.readinessConditions()
	if l.Has(condition.Starting) {
		return l
	}
	checkOpenFiles(&l)
	b.clock.Status().Check(&l)
	b.tls.Check(&l, time.Now())
	if b.controller != nil {
		b.controller.Check(&l)
	}
	if b.config.Cluster.IsBroker {
		b.checkEventLoops(&l)
		checkRefusals(&l, b.server.LastRefusal())
		b.checkStateLimits(&l)
		b.lifecycle.CheckLinks(&l)
		b.replicas.Check(&l, b.clock.Now().Add(-metrics.LateTransactionMargin).UnixMilli()-int64(b.config.Transactions.MaxTimeoutMs))
		coordinator.CheckOutages(&l, "groups", b.groups.Outages())
		coordinator.CheckOutages(&l, "transactions", b.transactions.Outages())
		coordinator.CheckOutages(&l, "share groups", b.shareCoordinator.Outages())
		b.transactions.CheckOverdue(&l)
		b.delay.Check(&l)
	}
	return l
}

// unready returns why clients should use other nodes.
func (b *Broker) unready() condition.List { return b.readinessConditions().Unready() }

// ready is the readiness check.
func (b *Broker) ready() error {
	var messages []string
	for _, c := range b.unready() {
		messages = append(messages, c.Message)
	}
	if len(messages) == 0 {
		return nil
	}
	return errors.New(strings.Join(messages, "\n"))
}

// conditionReport returns a report with conditions of this node.
func (b *Broker) conditionReport(l condition.List) condition.Report {
	r := condition.Report{Node: b.config.NodeID, MetadataVersion: b.meta.Image().Version, Conditions: l.Bounded()}
	if b.started.Load() && b.config.Cluster.IsBroker {
		r.MetadataVersion = b.replicas.Applied().Version
	}
	return r
}

// describeCluster also answers the request of package condition, which is a field of DescribeCluster.
func (b *Broker) describeCluster(c server.Client, req *kmsg.DescribeClusterRequest) *kmsg.DescribeClusterResponse {
	resp := b.admin.DescribeCluster(c, req)
	scope, asked := condition.Asked(req)
	if asked {
		condition.Attach(resp, b.conditionsFor(c, scope))
	}
	return resp
}

// conditionsFor returns the conditions of a scope that a client may see.
func (b *Broker) conditionsFor(c server.Client, scope condition.Scope) condition.Report {
	isHidden := func(x condition.Condition) bool {
		return x.Topic != "" && !meta.IsInternal(x.Topic) && !b.authorizer.Permits(c, kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, x.Topic)
	}
	switch {
	case !b.authorizer.Permits(c, kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeCluster, auth.ClusterName):
		var kinds condition.List
		for _, x := range b.unready() {
			kinds.Add(condition.Condition{Kind: x.Kind, Severity: x.Severity, Transient: x.Transient})
		}
		return b.conditionReport(kinds)
	case scope == condition.Node:
		return b.conditionReport(slices.DeleteFunc(b.conditions(), isHidden))
	case scope == condition.Controllers:
		r := b.conditionReport(nil)
		for _, other := range b.askControllers() {
			other.Conditions = slices.DeleteFunc(other.Conditions, isHidden)
			r.Controllers = append(r.Controllers, other)
		}
		return r
	}
	return b.conditionReport(b.unready())
}

// controllerReportTimeout bounds the wait for the report of a node that is only a controller.
const controllerReportTimeout = time.Second

// askControllers returns the reports of the voters that are not brokers. It leaves out those that do not answer, because
// DescribeQuorum shows which voters are down.
func (b *Broker) askControllers() []condition.Report {
	ctx, cancel := context.WithTimeout(b.running, controllerReportTimeout)
	defer cancel()
	voters := b.meta.Members().Voters
	answers := make([]*condition.Report, len(voters))
	var asking sync.WaitGroup
	for i, v := range voters {
		if !b.meta.Image().HasBroker(int32(v.ID)) {
			asking.Go(func() {
				text, err := b.client.AskConditions(ctx, int32(v.ID))
				if err == nil {
					answers[i], _ = condition.Decode(text) // nil after an error
				}
			})
		}
	}
	asking.Wait()
	var reports []condition.Report
	for _, r := range answers {
		if r != nil {
			reports = append(reports, *r)
		}
	}
	return reports
}

func (b *Broker) conditionMetric() metrics.Metric {
	return metrics.Metric{
		Name: "conditions", Kind: metrics.Gauge, Labels: []string{"kind", "severity"},
		Help: "What is wrong with this node. The severity is warning, problem or unready. `millrace cluster status` has the messages.",
		Read: func(emit func(float64, ...string)) {
			counts := map[[2]string]float64{{string(condition.NoController), string(condition.Unready)}: 0} // so that the metric always exists
			for _, c := range b.conditions() {
				counts[[2]string{string(c.Kind), string(c.Severity)}]++
			}
			for labels, n := range counts {
				emit(n, labels[:]...)
			}
		},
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
