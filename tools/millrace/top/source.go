package top

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/metrics/status"
	"millrace/tools/client/health"
)

// historyShown is the time that the sparklines can cover.
const historyShown = 3 * time.Minute

// Source asks a cluster through one of its brokers, and changes to another when that one fails.
type Source struct {
	connect   func(address string) (*kgo.Client, error)
	addresses []string // the one in use first; only Status touches them

	client atomic.Pointer[kgo.Client]
}

// NewSource returns a Source that begins with the first address. connect returns a client with one seed broker.
func NewSource(addresses []string, connect func(address string) (*kgo.Client, error)) (*Source, error) {
	client, err := connect(addresses[0])
	s := &Source{connect: connect, addresses: slices.Clone(addresses)}
	s.client.Store(client)
	return s, err
}

// Close closes the connections.
func (s *Source) Close() { s.client.Load().Close() }

// Status tries each known broker once. It must not be called concurrently with itself.
func (s *Source) Status(ctx context.Context) (c *status.Cluster, err error) {
	for range s.addresses {
		if c, err = health.FetchStatus(ctx, s.client.Load(), status.Query{History: historyShown}); err == nil {
			s.learn(c)
			return c, nil
		}
		if ctx.Err() != nil || errors.Is(err, kerr.ClusterAuthorizationFailed) {
			return nil, err
		}
		if err := s.useNext(); err != nil {
			return nil, err
		}
	}
	return nil, err
}

func (s *Source) learn(c *status.Cluster) {
	for _, n := range c.Nodes {
		if !slices.Contains(s.addresses, n.Address) {
			s.addresses = append(s.addresses, n.Address)
		}
	}
}

func (s *Source) useNext() error {
	s.addresses = append(s.addresses[1:], s.addresses[0])
	next, err := s.connect(s.addresses[0])
	if err != nil {
		return err
	}
	s.client.Swap(next).Close()
	return nil
}

// Health checks the cluster through the broker that last answered Status.
func (s *Source) Health(ctx context.Context) (*health.Report, error) {
	return health.Check(ctx, s.client.Load())
}

// Snapshot is everything that the view shows.
type Snapshot struct {
	Health *health.Report  `json:"health"` // nil until the first check
	Status *status.Cluster `json:"status"`
}

// Snapshot asks for the status and the health once.
func (s *Source) Snapshot(ctx context.Context) (now Snapshot, err error) {
	if now.Status, err = s.Status(ctx); err == nil {
		now.Health, err = s.Health(ctx)
	}
	return now, err
}
