package soak

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"time"

	"millrace/tools/test/rig"
)

// options holds the command-line flags.
type options struct {
	rig.BrokerRun
	minutes float64
}

func parseOptions(args []string) (*options, error) {
	o := options{BrokerRun: rig.BrokerRun{Run: rig.Run{Name: "soak", Binary: rig.BuiltBinary, Seed: rand.Uint64()}}}
	f := o.Flags()
	f.Float64Var(&o.minutes, "minutes", 60, "duration in minutes; at least 2, to collect enough samples")
	if err := f.Parse(args); err != nil {
		return nil, err
	}
	if o.minutes < 2 {
		return nil, errors.New("--minutes must be at least 2")
	}
	return &o, rig.FindPorts(&o.Listen, &o.HTTP)
}

// Main runs the suite.
func Main() {
	rig.Main(parseOptions, func(ctx context.Context, o *options) error {
		return o.InDir(func(dir string) error { return run(ctx, o, dir) })
	})
}

// run fails if data was lost or resource use grew.
func run(ctx context.Context, o *options, dir string) error {
	fmt.Printf("seed %d, %v minutes, data in %s\n", o.Seed, o.minutes, dir)
	begin := time.Now()
	s, err := newSoak(o, dir)
	if err == nil {
		err = s.run(ctx)
		for _, v := range s.found.List() {
			err = errors.Join(err, errors.New(v.String()))
		}
		s.report(time.Since(begin))
		err = errors.Join(err, s.flat(os.Stdout))
	}
	if err == nil {
		fmt.Println("ok: no lost, duplicate or reordered records, no lost commits or keys, deleted topics gone, no resource growth")
	}
	return err
}
