package manytopics

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"millrace/bench/load"
	"millrace/tools/test/rig"
)

const (
	// maxRatio limits the CPU time with limitedTopics, as a multiple of that with one topic.
	maxRatio      = 2
	limitedTopics = 1024
)

var phases = [...]string{"new", "warm"}

type options struct {
	rig.Run
	topics, rounds int
	gb             float64
}

// Main runs the suite.
func Main() { rig.Main(parse, run) }

func parse(args []string) (options, error) {
	o := options{Run: rig.Run{Name: "many-topics", Binary: rig.BuiltBinary}}
	f := o.Flags()
	f.IntVar(&o.topics, "topics", limitedTopics, "number of topics to compare with one; only the default has a limit")
	f.IntVar(&o.rounds, "rounds", 3, "number of rounds")
	f.Float64Var(&o.gb, "gb", 1.5, "GB of record values in each phase")
	err := f.Parse(args)
	if err == nil && (o.topics < 2 || o.rounds < 1) {
		err = errors.New("--topics must be at least 2, and --rounds at least 1")
	}
	return o, err
}

// costs holds the CPU seconds for each GB, by phase and round.
type costs [len(phases)][]float64

func (c *costs) median(phase int) float64 {
	s := slices.Sorted(slices.Values(c[phase]))
	return (s[(len(s)-1)/2] + s[len(s)/2]) / 2
}

func run(ctx context.Context, o options) error {
	return o.InDir(func(dir string) error {
		c, err := rig.NewCluster(o.Binary, dir, 1, nil)
		if err != nil {
			return err
		}
		defer c.Kill()
		if err := c.Start(ctx); err != nil {
			return err
		}
		// The kernel clears memory on its first use, which would make the single topic look more expensive than it is.
		if err := o.measure(ctx, c, "warm-up", 1, new(costs)); err != nil {
			return err
		}
		var one, many costs
		for round := range o.rounds {
			if err := o.measure(ctx, c, fmt.Sprint("one-", round), 1, &one); err != nil {
				return err
			}
			if err := o.measure(ctx, c, fmt.Sprint("many-", round), o.topics, &many); err != nil {
				return err
			}
		}
		return o.compare(&one, &many)
	})
}

// measure runs the phases on new topics, and adds their costs to into.
func (o *options) measure(ctx context.Context, c *rig.Cluster, name string, topics int, into *costs) error {
	l := load.Defaults()
	l.Mode, l.Raw, l.Producers, l.Topic, l.Topics = "produce", true, 4, name, topics
	l.Seeds, l.BrokerPIDs = strings.Split(c.Bootstrap(), ","), []int{c.Nodes[0].PID()}
	l.Records = int64(o.gb * 1e9 / float64(l.Size))
	if err := l.Check(); err != nil {
		return err
	}
	for i, phase := range phases {
		l.Delete = i == len(phases)-1
		err := l.Run(ctx, func(r load.Result) error {
			if r.Errors > 0 {
				return fmt.Errorf("%d records have failed: %s", r.Errors, r.FirstError)
			}
			fmt.Printf("%s, %s: %.0f MB/s, %.2f CPU s/GB\n", name, phase, r.MBPerS, r.BrokerCPUGB)
			into[i] = append(into[i], r.BrokerCPUGB)
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (o *options) compare(one, many *costs) (err error) {
	for i, phase := range phases {
		ratio := many.median(i) / one.median(i)
		fmt.Printf("%d %s topics: %.2f CPU s/GB, %.2f times the %.2f of one\n", o.topics, phase, many.median(i), ratio, one.median(i))
		if o.topics == limitedTopics && ratio > maxRatio {
			err = errors.Join(err, fmt.Errorf("%s topics take %.2f times the CPU time of one; the limit is %d", phase, ratio, maxRatio))
		}
	}
	return err
}
