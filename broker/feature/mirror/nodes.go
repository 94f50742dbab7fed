package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/extension"
	"millrace/broker/feature/mirror/leader"
	"millrace/broker/feature/mirror/mirrors"
	"millrace/broker/feature/mirror/source"
	"millrace/broker/meta"
)

// NodeCall is the request between brokers.
var NodeCall = extension.Call[nodeQuery, nodeAnswer]{Type: 124, Needs: extension.OnlyBrokers}

// nodeQuery is what one broker asks another about the named mirror.
type nodeQuery struct {
	// Probe, if set, asks whether the broker can use a source. The answer then has nothing else.
	Probe *probe `json:"probe,omitempty"`
}

type probe struct {
	Source     []string `json:"source"`
	ConfigFile string   `json:"config_file,omitempty"`
	ClusterID  string   `json:"cluster_id"`
}

type nodeAnswer struct {
	Leader   leader.Report `json:"leader,omitzero"`
	Findings *findings     `json:"findings,omitempty"` // only from the supervisor
}

const (
	// probeTimeout is below the limit of a call between brokers.
	probeTimeout = 8 * time.Second
	// gatherTimeout bounds the wait for a broker that hangs.
	gatherTimeout = 3 * time.Second
)

// Handlers returns the handlers of all requests about mirrors.
func (s *Service) Handlers() []extension.Handler {
	explain := extension.CodeOr(kerr.RequestTimedOut) // an error without a code is a failure that a repetition may overcome
	return []extension.Handler{
		mirrors.StatusCall.Serve(explain, s.answerStatus),
		mirrors.CommandCall.Serve(explain, s.answerCommand),
		NodeCall.Serve(explain, s.answerNode),
	}
}

func (s *Service) answerNode(r *extension.Request, q nodeQuery) (nodeAnswer, error) {
	if q.Probe != nil {
		return nodeAnswer{}, s.probe(r.Name, *q.Probe)
	}
	return s.localAnswer(r.Name), nil
}

func (s *Service) localAnswer(name string) nodeAnswer {
	a := nodeAnswer{Leader: s.leaders.Report(name)}
	s.mu.Lock()
	v := s.supervisors[name]
	s.mu.Unlock()
	if v != nil {
		a.Findings = new(v.report())
	}
	return a
}

// probe connects to each broker of a source.
func (s *Service) probe(name string, p probe) error {
	ctx, cancel := context.WithTimeoutCause(s.ctx, probeTimeout, errors.New("the source has not answered in time"))
	defer cancel()
	src := source.New(source.Settings{Mirror: name, Bootstrap: p.Source, ConfigFile: p.ConfigFile, ClusterID: p.ClusterID}, s.opts.Memory)
	defer src.Close()
	metadata, err := src.Metadata(ctx, []string{})
	if err != nil {
		return err
	}
	return source.EachOf(metadata.Brokers, func(broker int32) error {
		conn, err := src.Dial(ctx, broker)
		if err != nil {
			return fmt.Errorf("its broker %d, at the address that it advertises: %w", broker, err)
		}
		defer conn.Close()
		if conn.Version(kmsg.Fetch) < 0 {
			return fmt.Errorf("its broker %d is too old", broker)
		}
		return nil
	})
}

// askBrokers sends a query to each active broker, and calls answered with one result at a time.
func (s *Service) askBrokers(ctx context.Context, name string, q nodeQuery, answered func(broker int32, a nodeAnswer, err error)) {
	var mu sync.Mutex
	var asking sync.WaitGroup
	im := s.Image()
	for _, broker := range im.ActiveBrokers() {
		asking.Go(func() {
			var a nodeAnswer
			var err error
			if broker == im.NodeID && q.Probe == nil {
				a = s.localAnswer(name)
			} else {
				a, _, err = NodeCall.AskPeer(ctx, s.Call, broker, name, q)
			}
			mu.Lock()
			defer mu.Unlock()
			answered(broker, a, err)
		})
	}
	asking.Wait()
}

// gathered is what all brokers know of a mirror.
type gathered struct {
	partitions                       map[meta.TopicPartition]leader.Partition
	bytesPerSecond, catchUpPerSecond int64
	silent                           []int32 // the brokers that have not answered
	findings
}

func (s *Service) gather(ctx context.Context, name string) *gathered {
	ctx, cancel := context.WithTimeout(ctx, gatherTimeout)
	defer cancel()
	g := &gathered{partitions: map[meta.TopicPartition]leader.Partition{}}
	s.askBrokers(ctx, name, nodeQuery{}, func(broker int32, a nodeAnswer, err error) {
		g.add(a)
		if err != nil {
			g.silent = append(g.silent, broker)
		}
	})
	return g
}

func (g *gathered) add(a nodeAnswer) {
	for topic, partitions := range a.Leader.Partitions {
		for _, p := range partitions {
			key := meta.TopicPartition{Topic: topic, Partition: p.Index}
			if other, twice := g.partitions[key]; !twice || p.HighWatermark > other.HighWatermark {
				g.partitions[key] = p
			}
		}
	}
	g.bytesPerSecond += a.Leader.BytesPerSecond
	g.catchUpPerSecond += a.Leader.CatchUpPerSecond
	if a.Findings != nil {
		g.findings = *a.Findings
	}
}

// highWatermarks returns the local offsets of the topics. A partition is at -1 if it is stopped, has no leader, or has not heard
// from the source since the given time.
func (g *gathered) highWatermarks(im *meta.Image, topics []*source.Topic, sinceMs int64) source.Offsets {
	all := source.Offsets{}
	for _, t := range topics {
		local := im.Topic(t.Name)
		if local == nil {
			continue
		}
		all[t.Name] = slices.Repeat([]int64{-1}, min(len(local.Partitions), len(t.Leaders)))
		for i := range all[t.Name] {
			if p, led := g.partitions[meta.TopicPartition{Topic: t.Name, Partition: int32(i)}]; led && p.State != mirrors.Stopped && p.SeenMs >= sinceMs {
				all[t.Name][i] = p.HighWatermark
			}
		}
	}
	return all
}

// The most JSON values in a source's answer. Two bytes of it can take hundreds in memory.
const (
	maxValuesOfSettings   = 20_000
	maxValuesOfPartitions = 500_000
)

func checkAnswerSize(resp *kmsg.DescribeConfigsResponse, detail mirrors.Detail) error {
	maxValues := maxValuesOfSettings
	if detail > mirrors.OnlySettings {
		maxValues = maxValuesOfPartitions
	}
	for _, r := range resp.Resources {
		if r.ErrorMessage != nil {
			*r.ErrorMessage = source.Quote(*r.ErrorMessage)
		}
		for _, c := range r.Configs {
			if c.Value != nil && strings.Count(*c.Value, ",") > maxValues {
				return fmt.Errorf("describe the source's mirrors: %w", source.ErrTooLarge)
			}
		}
	}
	return nil
}
