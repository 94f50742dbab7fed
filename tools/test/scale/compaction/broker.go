package compaction

import (
	"bufio"
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"millrace/bench/load/histogram"
	"millrace/bench/load/pace"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/test/rig"
)

const (
	topic = "compacted"
	other = "other"
)

func connect(addr string) (*kgo.Client, error) {
	return kgo.NewClient(kgo.SeedBrokers(addr), kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.NoCompression()))
}

// topicBytes returns the size of the compacted topic on disk.
func topicBytes(ctx context.Context, c *kgo.Client) (n int64, err error) {
	dirs, err := kadm.NewClient(c).DescribeAllLogDirs(ctx, kadm.TopicsSet{topic: {0: struct{}{}}})
	if err != nil {
		return 0, err
	}
	dirs.Each(func(d kadm.DescribedLogDir) {
		d.Topics.Each(func(p kadm.DescribedLogDirPartition) { n += p.Size })
	})
	return n, nil
}

// compact enables compaction and waits until it has nothing left to do.
func (o *options) compact(ctx context.Context, c *kgo.Client) error {
	if _, err := kadm.NewClient(c).AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Op: kadm.SetConfig, Name: "log.cleaner.threads", Value: new("1")}}); err != nil {
		return err
	}
	for idle := 0; idle < 5; { // the cleaner is briefly idle between two passes
		pause := 200 * time.Millisecond
		if idle == 0 {
			pause = time.Second // a scrape takes milliseconds, so five per second would affect the p99
		}
		if err := rig.Sleep(ctx, pause); err != nil {
			return err
		}
		s, err := metrics(ctx, fmt.Sprintf("http://127.0.0.1:%d/metrics", o.port+1))
		switch {
		case err != nil:
			return err
		case s["millrace_log_cleaner_uncleanable_partitions"] > 0 || s["millrace_log_cleaner_no_space_total"] > 0:
			return fmt.Errorf("compaction failed: %v", s)
		case s["millrace_log_cleaner_active"] == 0 && s["millrace_log_cleaner_runs_total"] > 0 && s["millrace_log_cleaner_max_dirty_ratio"] == 0:
			idle++
		default:
			idle = 0
		}
	}
	return nil
}

// metrics fetches the broker's compaction metrics.
func metrics(ctx context.Context, url string) (map[string]float64, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Accept-Encoding", "identity")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	out := map[string]float64{}
	in := bufio.NewScanner(resp.Body)
	for in.Scan() {
		name, value, ok := strings.Cut(in.Text(), " ")
		if !ok || !strings.HasPrefix(name, "millrace_log_cleaner_") {
			continue
		}
		if out[name], err = strconv.ParseFloat(value, 64); err != nil {
			return nil, fmt.Errorf("metric %q: %w", in.Text(), err)
		}
	}
	return out, in.Err()
}

// measure produces to the other topic at a fixed rate while f runs, and returns the latencies.
func (o *options) measure(ctx context.Context, f func(context.Context) error) (*histogram.Histogram, error) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(o.addr()), kgo.DefaultProduceTopic(other), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	if err := cl.ProduceSync(ctx, &kgo.Record{Value: []byte("first")}).FirstErr(); err != nil { // warm up the topic and connection
		return nil, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	ended := make(chan error, 1)
	go func() { ended <- f(ctx) }()
	var h histogram.Histogram
	value := make([]byte, 1024)
	p := pace.Pace{Start: time.Now(), Rate: o.rate}
	for i := int64(0); ; i++ {
		select {
		case err := <-ended:
			if err == nil {
				err = cl.Flush(ctx)
			}
			return &h, err
		default:
		}
		due := p.Await(i)
		cl.Produce(ctx, &kgo.Record{Value: value}, func(_ *kgo.Record, err error) {
			if err != nil {
				cancel(err)
				return
			}
			h.Add(time.Since(due))
		})
	}
}
