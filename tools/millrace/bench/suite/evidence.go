package suite

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/bench/load"
	"millrace/broker/base/extension/hardware"
	"millrace/broker/base/metrics/status"
	"millrace/broker/base/process"
	"millrace/tools/client/health"
	"millrace/tools/millrace/bench/limit"
)

// statusTime bounds the request for a broker's version.
const statusTime = 2 * time.Second

// Describe is load.Describe with what Millrace's brokers tell of themselves, if the user may describe the cluster.
func Describe(ctx context.Context, client *kgo.Client) (load.Cluster, error) {
	c, err := load.Describe(ctx, client)
	if err != nil || c.Kind != load.Millrace {
		return c, err
	}
	var versions []string
	for i, n := range c.Nodes {
		asking, cancel := context.WithTimeout(ctx, statusTime)
		s, err := health.FetchNodeStatus(asking, client.Broker(int(n.ID)), status.Query{})
		cancel()
		if err == nil {
			c.Nodes[i].Version, c.Nodes[i].Engine, c.Nodes[i].Cores = s.Version, s.Engine, s.UsableCores()
			versions = append(versions, s.Version)
		}
	}
	slices.Sort(versions)
	c.Version = strings.Join(slices.Compact(versions), " and ")
	return c, nil
}

// requestWaits is a hook that adds up how long the measured clients waited for the brokers.
type requestWaits struct {
	mu        sync.Mutex
	byBroker  map[int32]time.Duration
	throttled time.Duration
	bytes     int
}

func (w *requestWaits) OnBrokerE2E(b kgo.BrokerMetadata, key int16, request kgo.BrokerE2E) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if key == kmsg.Produce.Int16() || key == kmsg.Fetch.Int16() {
		w.byBroker[b.NodeID] += request.DurationE2E()
		w.bytes += request.BytesWritten + request.BytesRead
	}
}

func (w *requestWaits) OnBrokerThrottle(_ kgo.BrokerMetadata, delay time.Duration, _ bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.throttled += delay
}

// explain adds to the error of a step that a quota delayed it for long. The raw client says so itself.
func (w *requestWaits) explain(s step, err error) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if s.Raw || w.throttled < s.MaxTime {
		return err
	}
	return fmt.Errorf("%w; a quota delayed the client, see `millrace quota list`", err)
}

// observe begins to collect the evidence of a step that is about to run. The caller calls finish as soon as the step has ended.
func (t Target) observe(ctx context.Context, s *step, w *requestWaits) (finish func(Test) limit.Evidence) {
	s.Hook = w
	before, beforeErr := health.FetchStatus(ctx, t.Client, status.Query{})
	start, cpuWait := time.Now(), process.CPUWait("/")
	return func(x Test) limit.Evidence {
		// elapsed also includes the preparation of the batches and their verification.
		elapsed, seconds := time.Since(start), max(x.Seconds, time.Millisecond.Seconds())
		share := func(d time.Duration) float64 { return max(d.Seconds(), 0) / elapsed.Seconds() }
		cpu := limit.CPU{Used: x.ClientCPUS / seconds, Limit: process.CPULimit("/"), Waiting: share(process.CPUWait("/") - cpuWait)}
		after, afterErr := health.FetchStatus(ctx, t.Client, status.Query{History: elapsed})
		w.mu.Lock()
		defer w.mu.Unlock()
		clients := s.Producers
		if s.name == Consume {
			clients = min(s.Consumers, s.Partitions)
		}
		throttled := w.throttled.Seconds() / seconds / float64(clients)
		e := limit.Evidence{
			Seconds: x.Seconds, AtRateCap: s.Rate > 0 && x.RecordsPerS >= limit.KeptRate*s.Rate,
			CPU: cpu, Throttled: min(throttled, 1), WireMBPerS: float64(w.bytes) / 1e6 / seconds,
			Raw: s.Raw, MachineCPUs: runtime.NumCPU(),
		}
		if s.name == Produce {
			e.Producers, e.ConsumersBehind = s.Producers, x.tailLag*int64(s.Size) > s.MaxLagBytes/2
			e.ConsumersThrottled = x.tailThrottled
		}
		if s.name == Produce && !s.Raw {
			capacity := min(s.Buffer*s.Producers, s.BufferBytes/s.Size)
			e.BufferUsed = min(x.RecordsPerS*x.meanWait.Seconds()/float64(capacity), 1)
		}
		switch err := cmp.Or(beforeErr, afterErr); {
		case t.Cluster.Kind != load.Millrace:
			e.Missing = "Only Millrace's brokers report their CPU and disk time."
		case errors.Is(err, kerr.ClusterAuthorizationFailed):
			e.Missing = "The user needs Describe on the cluster to read the brokers' CPU and disk time."
		case err != nil:
			e.Missing = fmt.Sprintf("Failed to read the brokers' status: %v.", err)
		case len(after.Nodes) == 0 || len(after.Nodes) != len(before.Nodes):
			e.Missing = "The number of brokers changed."
		default:
			for i, n := range after.Nodes {
				b, ok := t.brokerEvidence(s, before.Nodes[i], n)
				if !ok {
					e.Missing = fmt.Sprintf("Broker %d has no figures for the test. It may be down, or run version 1.0.", n.ID)
					continue
				}
				b.InFlight, b.CPU.Waiting = w.byBroker[n.ID].Seconds()/seconds, share(n.CPUWait-before.Nodes[i].CPUWait)
				e.Brokers = append(e.Brokers, b)
			}
		}
		return e
	}
}

// brokerEvidence takes the mean of the samples that lie wholly within the step, by the broker's own clock.
func (t Target) brokerEvidence(s *step, before, after status.Node) (b limit.Broker, ok bool) {
	partial := before.Now.Time + int64(status.Interval.Seconds())
	samples := slices.DeleteFunc(after.History, func(s status.Sample) bool { return s.Time <= partial })
	if len(samples) == 0 || min(before.CPULimit, after.CPULimit) <= 0 {
		return b, false
	}
	mean := status.Mean(samples)
	b = limit.Broker{
		ID: after.ID, Engine: after.Engine, CPU: limit.CPU{Used: mean.CPU, Limit: after.CPULimit}, Phases: mean.Produce,
		FlushP99Ms: mean.FlushP99, WriterBusy: mean.WriterBusy,
		SentMBPerS: (mean.BytesOut + mean.BytesIn*float64(s.Replicas-1)) / 1e6,
	}
	b.Local = slices.ContainsFunc(t.Cluster.Nodes, func(n load.Node) bool { return n.ID == b.ID && n.Local })
	if s.name == Consume {
		b.Phases = mean.Fetch
	}
	if i := slices.IndexFunc(t.selfTest.Nodes, func(n hardware.Node) bool { return n.ID == b.ID }); i >= 0 {
		for _, link := range t.selfTest.Nodes[i].Links {
			b.LinkMBPerS += link.BytesPerSecond / 1e6
		}
	}
	return b, true
}
