package controller

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"millrace/broker/meta"
	"millrace/broker/security/quota"
	"millrace/net/fair"
	"millrace/net/wait"
	"millrace/replication/election"
)

// maxPartitionsPerRequest is Kafka's limit on the partitions that one request creates. maxPendingAutoCreate bounds the
// number of topics that wait to be auto-created.
const (
	maxPartitionsPerRequest = 10_000
	maxPendingAutoCreate    = 10_000
)

// DefaultMaxPartitions is the default limit on the number of partitions in the cluster.
const DefaultMaxPartitions = 200_000

// Options configures a Controller.
type Options struct {
	MaxPartitions int   // limit for the whole cluster; 0: DefaultMaxPartitions
	FeatureLevel  int16 // of a cluster that this controller founds; 0: meta.HighestLevel
	// MaxConfigBytes limits the memory of the configs of all topics and groups. 0: DefaultMaxConfigBytes.
	MaxConfigBytes int
	StallTimeout   time.Duration // see Stalled; 0: a default
	// Capacity returns the total number of replicas that this node's broker can hold, and a description of the limiting
	// resource. It is called before every change that adds partitions, so it must be cheap. If nil, there is no limit.
	Capacity func(im *meta.Image) (replicas int, limit string)
	Quotas   *quota.Limiter // applies controller_mutation_rate; nil: no limit
	Logger   *slog.Logger   // nil: slog.Default
	// NowMs returns the cluster's time, and ExpiryMs the time by which expired tokens are removed. nil: the wall clock.
	NowMs, ExpiryMs func() int64
	// FormattedUsers are stored if this controller founds the cluster; see meta.FormattedUsers.
	FormattedUsers []*meta.UserScramCredentialRecord
	Rules          Rules
}

// Controller serves the requests that change the cluster's state, while this node leads the metadata quorum.
type Controller struct {
	store    *meta.Store
	rules    *Rules
	log      *slog.Logger
	opts     Options // with the defaults filled in
	placer   atomic.Pointer[Placer]
	askLevel atomic.Pointer[AskLevel]
	start    time.Time // the origin of the clock that package election is given

	ctx     context.Context // ends at Close
	cancel  context.CancelFunc
	workers sync.WaitGroup
	// unsteady wakes run after an event that may make the next tick due sooner.
	unsteady chan struct{}

	// adminTurn is held by the one admin request that may wait for deciding or hold it. It guards usage.
	adminTurn    *fair.Semaphore
	usage        usage
	nextLimitLog atomic.Int64 // on the clock of now

	// deciding is held from the start of a decision until its commit has ended. It guards the fields of this group.
	deciding sync.Mutex
	term     *term // nil: not active, or the next decision must start a term
	load     clusterLoad
	failing  bool // the last write failed, and that has been logged

	stalls                      atomic.Int32
	ownBrokerSeen               atomic.Bool // this node's broker has registered here, or has sent a heartbeat
	heartbeats                  heartbeats
	proposals                   groupCommit[election.Proposal]
	logReports                  groupCommit[election.LogReport]
	elections, uncleanElections atomic.Int64
	creations                   *wait.Coalescer[string, int32] // topics, with the broker that has asked for each
	creationFailureLogged       time.Time                      // owned by createMissing
	balancing                   balancerStats
}

// New returns a Controller that commits to store whenever this node is the active leader of the quorum. The caller must
// close it before the store.
func New(store *meta.Store, o Options) *Controller {
	o.MaxPartitions = cmp.Or(o.MaxPartitions, DefaultMaxPartitions)
	o.MaxConfigBytes = cmp.Or(o.MaxConfigBytes, DefaultMaxConfigBytes)
	o.FeatureLevel = cmp.Or(o.FeatureLevel, meta.HighestLevel)
	o.StallTimeout = cmp.Or(o.StallTimeout, defaultStallTimeout)
	if o.NowMs == nil {
		o.NowMs = func() int64 { return time.Now().UnixMilli() }
		o.ExpiryMs = o.NowMs
	}
	c := &Controller{
		store: store, rules: &o.Rules, log: cmp.Or(o.Logger, slog.Default()), opts: o, start: time.Now(), unsteady: make(chan struct{}, 1),
		adminTurn: fair.NewSemaphore(1, 1), usage: usage{rules: &o.Rules, owners: map[meta.Resource][measures]*fair.User{}},
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.creations = wait.NewCoalescer[string, int32](c.ctx.Done(), maxPendingAutoCreate)
	c.workers.Go(func() { c.creations.Run(c.createMissing) })
	c.workers.Go(c.run)
	return c
}

// SetPlacer lets p choose the log dirs of the new replicas on this node. Until then this node is treated like any other
// broker.
func (c *Controller) SetPlacer(p Placer) { c.placer.Store(&p) }

// Close waits for a commit in progress. Later requests fail as on a node that is not the active controller.
func (c *Controller) Close() {
	c.cancel()
	c.workers.Wait()
}

func (c *Controller) now() time.Duration { return time.Since(c.start) }

func (c *Controller) active() bool {
	l, _ := c.store.Leadership()
	return l.Active && c.ctx.Err() == nil
}
