package health

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/metrics/condition"
	"millrace/net/wait"
)

const (
	// briefWait is how long a broker that hangs may delay the choice of the most current one. A fenced broker gets no more
	// time at all, because it is probably not running.
	briefWait = time.Second
	// confirmWait is how long a transient condition, a lag of the metadata or the lack of a controller must last.
	confirmWait = 1500 * time.Millisecond
)

// survey holds the connections and the goroutines of one check.
type survey struct {
	ctx     context.Context
	options []kgo.Opt
	asking  sync.WaitGroup

	brokers map[endpoint]*brokerAnswer // only the caller's goroutine uses the map
	// version is that of the newest metadata of any node. It is set before versionKnown is closed.
	version      int64
	versionKnown chan struct{}

	mu    sync.Mutex
	seeds []source // those that have answered
}

type endpoint struct {
	id      int32
	address string
}

func endpointOf(b kmsg.DescribeClusterResponseBroker) endpoint {
	return endpoint{b.NodeID, net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))}
}

// source is a broker's first answer. It does not change.
type source struct {
	address string
	condition.Answer
}

// brokerAnswer is what one broker says about itself. first may be read once described is closed, and the rest once the
// survey's goroutines have ended.
type brokerAnswer struct {
	described chan struct{}
	first     condition.Answer // zero if the broker has not answered

	last            condition.Answer
	dirs            []kmsg.DescribeLogDirsResponseDir
	unauthenticated []string
	err             error
}

var (
	errOtherCluster = errors.New("a node of another cluster answers there")
	errOtherNode    = errors.New("another node answers there")
)

func newSurvey(ctx context.Context, like *kgo.Client) *survey {
	// franz-go writes to the list of codecs of each new client, so concurrent clients must not inherit one list.
	options := append(slices.Clone(like.Opts()), kgo.ProducerBatchCompression())
	return &survey{ctx: ctx, options: options, brokers: map[endpoint]*brokerAnswer{}, versionKnown: make(chan struct{})}
}

// with calls f with a new connection to a broker, on which a request neither waits behind others nor is retried. The
// connection ends with ctx, even during its handshake.
func (s *survey) with(ctx context.Context, address string, f func(kmsg.Requestor) error) error {
	client, err := kgo.NewClient(slices.Concat(s.options, []kgo.Opt{kgo.SeedBrokers(address), kgo.WithContext(ctx)})...)
	if err != nil {
		return err
	}
	defer client.Close()
	err = f(client.SeedBrokers()[0])
	if errors.Is(err, kgo.ErrClientClosed) {
		return cmp.Or(ctx.Err(), err)
	}
	return err
}

// askSeeds returns the first answer of any seed, or else one of the errors. Nobody waits for the other seeds.
func (s *survey) askSeeds(addresses []string) (_ source, err error) {
	failures := make(chan error, len(addresses))
	for _, address := range addresses {
		go func() {
			failures <- s.with(s.ctx, address, func(seed kmsg.Requestor) error {
				a, err := condition.Ask(s.ctx, seed, condition.Readiness)
				if err == nil {
					s.mu.Lock()
					defer s.mu.Unlock()
					s.seeds = append(s.seeds, source{address, a})
				}
				return err
			})
		}()
	}
	for range addresses {
		failure := <-failures
		if failure == nil {
			return s.answeredSeeds()[0], nil
		}
		err = cmp.Or(err, failure)
	}
	return source{}, err
}

func (s *survey) answeredSeeds() []source {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.seeds)
}

// askBrokers begins to ask those brokers of a cluster that are not being asked yet.
func (s *survey) askBrokers(cluster *kmsg.DescribeClusterResponse) {
	for _, b := range cluster.Brokers {
		e := endpointOf(b)
		if s.brokers[e] == nil {
			a := &brokerAnswer{described: make(chan struct{})}
			s.brokers[e] = a
			s.asking.Go(func() { s.askBroker(cluster.ClusterID, e, b.IsFenced, a) })
		}
	}
}

func (s *survey) askBroker(clusterID string, e endpoint, fenced bool, a *brokerAnswer) {
	ctx, giveUp := context.WithCancel(s.ctx)
	defer giveUp()
	described := sync.OnceFunc(func() { close(a.described) })
	defer described()
	a.err = s.with(ctx, e.address, func(broker kmsg.Requestor) error {
		silence := time.AfterFunc(briefWait, func() {
			if fenced {
				giveUp()
			}
		})
		first, err := condition.Ask(ctx, broker, condition.Node)
		silence.Stop()
		switch {
		case err != nil:
			return err
		case first.Cluster.ClusterID != clusterID:
			return errOtherCluster
		case first.Report != nil && first.Report.Node != e.id:
			return errOtherNode
		}
		a.first, a.last = first, first
		described()

		resp, err := kmsg.NewPtrDescribeLogDirsRequest().RequestWith(ctx, broker)
		if err != nil {
			return err
		}
		a.dirs, a.unauthenticated = resp.Dirs, observeUnauthenticated(ctx, broker, e.id)
		<-s.versionKnown
		a.last = condition.Confirm(ctx, broker, condition.Node, first, s.version, time.Now().Add(confirmWait))
		return kerr.ErrorForCode(resp.ErrorCode)
	})
}

// sources waits briefly for the brokers that a seed lists as running. It returns the seed and the brokers that have
// answered, the most current first.
func (s *survey) sources(seed source) []source {
	ctx, cancel := context.WithTimeout(s.ctx, briefWait)
	defer cancel()
	all := []source{seed} // it may be the only one whose address works from here
	for _, b := range seed.Cluster.Brokers {
		if !b.IsFenced {
			wait.Receive(ctx.Done(), s.brokers[endpointOf(b)].described)
		}
	}
	for _, b := range seed.Cluster.Brokers {
		e := endpointOf(b)
		if a := s.brokers[e]; wait.IsClosed(a.described) && a.first.Cluster != nil {
			all = append(all, source{e.address, a.first})
		}
	}
	slices.SortStableFunc(all, func(a, b source) int {
		return cmp.Or(cmp.Compare(b.version(), a.version()), cmp.Compare(len(a.Conditions().Unready()), len(b.Conditions().Unready())))
	})
	return all
}

// version returns the version of the broker's metadata, or -1 if the broker does not say.
func (s source) version() int64 {
	if s.Report == nil {
		return -1
	}
	return s.Report.MetadataVersion
}
