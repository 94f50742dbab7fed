package compaction

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"millrace/bench/load/launch"
	"millrace/bench/load/proc"

	"millrace/tools/test/rig"
)

// options holds the command-line flags.
type options struct {
	dir          string
	port         int
	records      int64
	keys         int64
	gb           float64
	dedupeBytes  int64
	memory       float64
	segmentBytes int64
	rate         float64
	before       time.Duration
	ratio        float64
	sets         []string
}

func parseOptions(args []string) (*options, error) {
	var o options
	f := flag.NewFlagSet("compaction", flag.ContinueOnError)
	f.StringVar(&o.dir, "dir", ".cache/compaction", "directory for the broker's data")
	f.IntVar(&o.port, "port", 21092, "broker port; metrics use the next port")
	f.Int64Var(&o.records, "records", 50_000_000, "records to compact")
	f.Int64Var(&o.keys, "keys", 10_000_000, "number of distinct keys")
	f.Float64Var(&o.gb, "gb", 5, "size of the topic before compaction, in GB")
	f.Int64Var(&o.dedupeBytes, "dedupe-bytes", 640<<20, "log.cleaner.dedupe.buffer.size")
	f.Float64Var(&o.memory, "memory", 1, "limit on the broker's peak resident memory, in GB")
	f.Int64Var(&o.segmentBytes, "segment-bytes", 256<<20, "segment.bytes of the topic")
	f.Float64Var(&o.rate, "rate", 1000, "records per second to produce to the other topic")
	f.DurationVar(&o.before, "before", 20*time.Second, "how long to measure the other topic's latency before compaction")
	f.Float64Var(&o.ratio, "ratio", 2, "maximum factor by which the other topic's p99 may rise during compaction")
	f.Func("set", "broker setting as KEY=VALUE; may be repeated", func(s string) error { o.sets = append(o.sets, s); return nil })
	if err := f.Parse(args); err != nil {
		return nil, err
	}
	if o.records < 1 || o.keys < 1 || o.gb <= 0 || o.rate <= 0 {
		return nil, errors.New("--records, --keys, --gb and --rate must be positive")
	}
	return &o, nil
}

// Main runs the suite.
func Main() {
	rig.Main(parseOptions, func(ctx context.Context, o *options) error { return o.run(ctx, os.Stdout) })
}

func (o *options) addr() string { return fmt.Sprintf("127.0.0.1:%d", o.port) }

func (o *options) run(ctx context.Context, w io.Writer) (err error) {
	dir, err := filepath.Abs(o.dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, launch.Stop("millrace", dir)) }()
	pids, err := launch.Start(ctx, "millrace", dir, o.port, append([]string{
		"log.cache.bytes=0", // the cache would count as resident memory
		"log.cleaner.threads=0", "log.cleaner.backoff.ms=200", fmt.Sprintf("log.cleaner.dedupe.buffer.size=%d", o.dedupeBytes),
		fmt.Sprintf("http.listen=127.0.0.1:%d", o.port+1),
	}, o.sets...))
	if err != nil {
		return err
	}
	c, err := connect(o.addr())
	if err != nil {
		return err
	}
	defer c.Close()
	m := newModel(o)
	begin := time.Now()
	if err := m.fill(ctx, c, o); err != nil {
		return err
	}
	before, err := topicBytes(ctx, c)
	if err != nil {
		return err
	}
	fmt.Fprintf(w, "produced %d records with %d keys, %.2f GB, in %v\n", o.records, o.keys, float64(before)/1e9, time.Since(begin).Round(time.Second))

	quiet, err := o.measure(ctx, func(ctx context.Context) error { return rig.Sleep(ctx, o.before) })
	if err != nil {
		return err
	}
	begin = time.Now()
	busy, err := o.measure(ctx, func(ctx context.Context) error { return o.compact(ctx, c) })
	if err != nil {
		return err
	}
	took := time.Since(begin)
	after, err := topicBytes(ctx, c)
	if err != nil {
		return err
	}
	usage, err := proc.Of(pids...)
	if err != nil {
		return err
	}
	peak := usage.PeakMiB * (1 << 20) / 1e9
	fmt.Fprintf(w, "compacted to %.2f GB in %v; peak broker RSS %.2f GB\n", float64(after)/1e9, took.Round(time.Second), peak)
	p99 := [2]float64{quiet.Millis()["p99"], busy.Millis()["p99"]}
	fmt.Fprintf(w, "another topic at %.0f records/s: p50 %.2f ms, p99 %.2f ms before; p50 %.2f ms, p99 %.2f ms during compaction (%d and %d records)\n",
		o.rate, quiet.Millis()["p50"], p99[0], busy.Millis()["p50"], p99[1], quiet.Count(), busy.Count())
	fmt.Fprintf(w, "p99.9 and maximum: %.2f and %.2f ms before, %.2f and %.2f ms during compaction\n",
		quiet.Millis()["p99.9"], quiet.Millis()["max"], busy.Millis()["p99.9"], busy.Millis()["max"])
	if err := m.check(ctx, o, w); err != nil {
		return err
	}
	if p99[1] >= o.ratio*p99[0] {
		err = fmt.Errorf("p99 rose by a factor of %.1f; the limit is %.1f", p99[1]/p99[0], o.ratio)
	}
	if peak > o.memory {
		err = errors.Join(err, fmt.Errorf("the broker used %.2f GB of memory; the limit is %.2f", peak, o.memory))
	}
	return err
}
