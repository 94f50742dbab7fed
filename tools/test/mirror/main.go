package mirror

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"millrace/tools/test/rig"
)

type scenario struct {
	name string
	run  func(context.Context, *trial) error
}

// scenarios run in this order. collide needs the low producer IDs of a new Kafka, and copy and stop leave a node of it down.
var scenarios = []scenario{
	{"collide", testCollidingProducers},
	{"copy", testCopy},
	{"move", testMove},
	{"secure", testSecuredSource},
	{"stop", testStops},
}

type options struct {
	rig.Run
	kafkaVersion string
	kills        int
	selected     []string
}

// Main runs the suite.
func Main() { rig.Main(parseOptions, run) }

func parseOptions(args []string) (o options, err error) {
	var names []string
	for _, s := range scenarios {
		names = append(names, s.name)
	}
	o.Run = rig.Run{Name: "mirror", Binary: rig.BuiltBinary}
	f := o.Flags()
	only := f.String("only", strings.Join(names, ","), "the scenarios to run, separated by commas")
	f.StringVar(&o.kafkaVersion, "kafka", "", "the `version` of Kafka; secure needs group configs (default: that of bench/peers)")
	f.IntVar(&o.kills, "kills", 2, "how often the scenario copy kills a leader on both sides")
	if err := f.Parse(args); err != nil {
		return o, err
	}
	o.selected = strings.Split(*only, ",")
	for _, name := range o.selected {
		if !slices.Contains(names, name) {
			return o, fmt.Errorf("unknown scenario %q; choose from %s", name, strings.Join(names, ", "))
		}
	}
	o.Binary, err = filepath.Abs(o.Binary)
	return o, err
}

func run(ctx context.Context, o options) error {
	return o.InDir(func(dir string) error {
		source, err := newKafka(ctx, filepath.Join(dir, "kafka"), o.kafkaVersion, slices.Contains(o.selected, "secure"))
		if err != nil {
			return err
		}
		return errors.Join(o.runScenarios(ctx, source, dir), source.close())
	})
}

func (o options) runScenarios(ctx context.Context, source *kafka, dir string) error {
	var failed []string
	for _, s := range scenarios {
		if !slices.Contains(o.selected, s.name) {
			continue
		}
		fmt.Println("===", s.name)
		t := &trial{name: s.name, binary: o.Binary, dir: filepath.Join(dir, s.name), begin: time.Now(), source: source, kills: o.kills}
		err := t.start(ctx)
		if err == nil {
			err = s.run(ctx, t)
		}
		if err = errors.Join(err, t.close()); err != nil {
			fmt.Printf("FAIL %s: %v\n", s.name, err)
			failed = append(failed, s.name)
		} else {
			fmt.Printf("ok   %s (%v)\n", s.name, time.Since(t.begin).Round(time.Second))
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
	if len(failed) > 0 {
		return fmt.Errorf("failed: %s", strings.Join(failed, ", "))
	}
	return nil
}
