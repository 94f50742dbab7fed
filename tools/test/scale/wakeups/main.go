package wakeups

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"millrace/bench/load"
	"millrace/bench/load/measure"
	"millrace/bench/load/proc"
	"millrace/net/wait"
	"millrace/tools/test/rig"
)

const (
	recordsPerSecond = 1000
	// settleTime passes between the load and the idle period, for the work that the load has left.
	settleTime = 5 * time.Second
	// maxIdleRate is the limit on the wake-ups of an idle node in a second.
	maxIdleRate = 100
	// maxPublishMs is the median time to an acknowledgement above which many records have shared a request.
	maxPublishMs = 1000.0 / recordsPerSecond
)

// clusters has the limit on the wake-ups for a record, summed over the nodes.
var clusters = []struct {
	nodes     int
	perRecord float64
}{{1, 5}, {3, 14}}

type options struct {
	rig.Run
	length time.Duration
}

// Main runs the suite.
func Main() { rig.Main(parse, run) }

func parse(args []string) (options, error) {
	o := options{Run: rig.Run{Name: "wakeups", Binary: rig.BuiltBinary}}
	f := o.Flags()
	f.DurationVar(&o.length, "length", 10*time.Second, "length of the load, and of the idle period")
	err := f.Parse(args)
	return o, err
}

func run(ctx context.Context, o options) (err error) {
	for _, limit := range clusters {
		err = errors.Join(err, o.Part(fmt.Sprint(limit.nodes)).InDir(func(dir string) error {
			c, err := rig.NewCluster(o.Binary, dir, limit.nodes, nil)
			if err != nil {
				return err
			}
			defer c.Kill()
			if err := c.Start(ctx); err != nil {
				return err
			}
			return errors.Join(checkLoad(ctx, c, o.length, limit.perRecord), checkIdle(ctx, c, o.length))
		}))
	}
	return err
}

func checkLoad(ctx context.Context, c *rig.Cluster, length time.Duration, limit float64) error {
	l := load.Defaults()
	l.Mode, l.Seeds, l.Replicas, l.Rate = "e2e", strings.Split(c.Bootstrap(), ","), len(c.Nodes), recordsPerSecond
	for _, n := range c.Nodes {
		l.BrokerPIDs = append(l.BrokerPIDs, n.PID())
	}
	l.Records = recordsPerSecond // the first run creates the files and connects the nodes
	if err := l.Run(ctx, func(load.Result) error { return nil }); err != nil {
		return err
	}
	unix.Sync() // the write-back of other programs would stall the flushes
	var before int64
	var failed error
	l.Records = int64(length.Seconds() * recordsPerSecond)
	l.OnBegin = func(*measure.Stretch) { before, failed = proc.Wakeups(l.BrokerPIDs...) }
	return l.Run(ctx, func(r load.Result) error {
		after, err := proc.Wakeups(l.BrokerPIDs...)
		if err = errors.Join(err, failed); err != nil {
			return err
		}
		each := float64(after-before) / float64(l.Records)
		fmt.Printf("cluster of %d: %.1f wake-ups and %.2f ms of CPU a record; end-to-end p50 %.2f ms, p99 %.2f ms\n",
			len(c.Nodes), each, r.BrokerCPUS*1000/float64(l.Records), r.E2EMs["p50"], r.E2EMs["p99"])
		switch {
		case r.Errors > 0:
			return fmt.Errorf("%d records have failed", r.Errors)
		case r.LatencyMs["p50"] > maxPublishMs:
			return fmt.Errorf("the median acknowledgement took %.1f ms, so records have shared requests, and the count is too low", r.LatencyMs["p50"])
		case each > limit:
			return fmt.Errorf("a record takes %.2f wake-ups in a cluster of %d; the limit is %g", each, len(c.Nodes), limit)
		}
		return nil
	})
}

func checkIdle(ctx context.Context, c *rig.Cluster, length time.Duration) (err error) {
	wait.Sleep(ctx.Done(), settleTime)
	before := make([]int64, len(c.Nodes))
	for i, n := range c.Nodes {
		if before[i], err = proc.Wakeups(n.PID()); err != nil {
			return err
		}
	}
	wait.Sleep(ctx.Done(), length)
	for i, n := range c.Nodes {
		after, failed := proc.Wakeups(n.PID())
		rate := float64(after-before[i]) / length.Seconds()
		fmt.Printf("cluster of %d: idle node %d has %.0f wake-ups a second\n", len(c.Nodes), n.ID, rate)
		if failed == nil && rate > maxIdleRate {
			failed = fmt.Errorf("idle node %d of %d has %.0f wake-ups a second; the limit is %d", n.ID, len(c.Nodes), rate, maxIdleRate)
		}
		err = errors.Join(err, failed)
	}
	return errors.Join(err, ctx.Err())
}
