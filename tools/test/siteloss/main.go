package siteloss

import (
	"context"
	"errors"
	"math/rand/v2"

	"millrace/tools/test/rig"
)

type options struct {
	rig.Run
	rounds int
	kills  int
}

// Main runs the suite.
func Main() { rig.Main(parseOptions, run) }

func parseOptions(args []string) (o options, err error) {
	o.Run = rig.Run{Name: "site-loss", Binary: rig.BuiltBinary, Seed: 1 + rand.Uint64N(1e9)}
	f := o.Flags()
	f.IntVar(&o.rounds, "rounds", 2, "how often a site is lost; the sites take turns")
	f.IntVar(&o.kills, "kills", 2, "nodes to kill during each failover, failback and promotion")
	if err := f.Parse(args); err != nil {
		return o, err
	}
	if o.rounds < 1 || o.kills < 0 {
		return o, errors.New("--rounds must be at least 1, and --kills at least 0")
	}
	return o, nil
}

func run(ctx context.Context, o options) error {
	return o.InDir(func(dir string) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		t := &trial{options: o, rng: rand.New(rand.NewPCG(o.Seed, 0))}
		err := t.prepare(dir)
		if err != nil {
			return err
		}
		return errors.Join(t.run(ctx), t.active.Kill(), t.standby.Kill())
	})
}
