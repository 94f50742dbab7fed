package controller

import (
	"log/slog"
	"sync"
	"time"

	"millrace/broker/meta"
)

// maxPartitionsPerRequest is Kafka's limit on the partitions that one request creates. maxPendingAutoCreate bounds the
// number of topics that wait to be auto-created.
const (
	maxPartitionsPerRequest = 10_000
	maxPendingAutoCreate    = 10_000
)

// DefaultMaxPartitions is the default limit on the number of partitions in the cluster.
const DefaultMaxPartitions = 200_000

// Store is the part of meta.Store that this package uses.
type Store interface {
	Image() *meta.Image
	Commit(build func(im *meta.Image) ([]meta.Change, error)) error
}

// Options configures a Controller.
type Options struct {
	MaxPartitions int // limit for the whole cluster; 0: DefaultMaxPartitions
	// Capacity returns the total number of partitions that the machine can hold, and a description of the limiting
	// resource. It is called before every change that adds partitions, so it must be cheap. If nil, there is no limit.
	Capacity func(im *meta.Image) (partitions int, limit string)
	Placer   Placer       // nil: brokers choose log dirs themselves
	Logger   *slog.Logger // nil: slog.Default
}

// Controller serves the requests that change the cluster's state.
type Controller struct {
	store         Store
	log           *slog.Logger
	maxPartitions int
	capacity      func(im *meta.Image) (partitions int, limit string)
	placer        Placer

	// State of auto-creation. The worker goroutine runs only while names are pending.
	mu            sync.Mutex
	idle          sync.Cond
	failureLogged time.Time // owned by the worker
	pending       creationBatch
	working       bool
	closed        bool
}

// New returns a Controller that commits to store.
func New(store Store, o Options) *Controller {
	c := &Controller{store: store, log: o.Logger, maxPartitions: o.MaxPartitions, capacity: o.Capacity, placer: o.Placer, pending: newCreationBatch()}
	if c.log == nil {
		c.log = slog.Default()
	}
	if c.maxPartitions == 0 {
		c.maxPartitions = DefaultMaxPartitions
	}
	c.idle.L = &c.mu
	return c
}

// Close stops auto-creation and waits for a commit in progress.
func (c *Controller) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed {
		c.closed = true
		clear(c.pending.names)
		close(c.pending.done)
	}
	for c.working {
		c.idle.Wait()
	}
}
