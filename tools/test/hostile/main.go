package hostile

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"time"

	"millrace/tools/test/rig"
)

type options struct {
	rig.Run
	only        string
	short       time.Duration
	round       time.Duration
	patience    time.Duration
	connections int
	memoryMiB   int64
}

// Main runs the suite.
func Main() { rig.Main(parseOptions, run) }

func parseOptions(args []string) (o options, err error) {
	// The directory must not be on a tmpfs, which would count as the nodes' memory.
	o.Run = rig.Run{Name: "hostile", Binary: rig.BuiltBinary, Dir: ".cache/hostile", Seed: 1}
	f := o.Flags()
	f.StringVar(&o.Binary, "binary", o.Binary, "the same as --bin")
	f.StringVar(&o.only, "only", "", "run only the attacks whose names match this regular expression")
	f.DurationVar(&o.short, "short", 0, "run a random mix of the attacks for this long, instead of each in turn")
	f.DurationVar(&o.round, "round", 500*time.Millisecond, "duration of each attack")
	f.DurationVar(&o.patience, "patience", 2*time.Second, "longest time for an operation of the quiet user, and for a failover")
	f.IntVar(&o.connections, "connections", 72, "connections of the hostile users")
	f.Int64Var(&o.memoryMiB, "memory", uncachedMiB, "memory limit of each node in MiB; with more, the cache of recent data is attacked too")
	err = f.Parse(args)
	return o, err
}

// trial is one run of the test.
type trial struct {
	options
	cluster  *cluster
	quiet    *quietUser
	failures []error // of rounds after which the test could go on
}

func run(ctx context.Context, o options) error {
	return o.InDir(func(dir string) error { return runTrial(ctx, o, dir) })
}

func runTrial(ctx context.Context, o options, dir string) (err error) {
	t := &trial{options: o}
	t.cluster, err = startCluster(ctx, o.Binary, dir, o.memoryMiB<<20, o.short == 0 || o.only != "")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, t.cluster.close()) }()
	t.quiet, err = startQuietUser(ctx, t.cluster)
	if err != nil {
		return err
	}
	defer t.quiet.close()
	err = t.run(ctx)
	return errors.Join(append(t.failures, err)...)
}

func (t *trial) run(ctx context.Context) error {
	var attacks []attack
	err := errors.Join(
		t.observe(ctx, "no attack", func() error { return rig.Sleep(ctx, 4*t.round) }),
		t.observe(ctx, "storing costly records and state", func() (err error) {
			attacks, err = t.prepare(ctx)
			return err
		}))
	if err != nil {
		return err
	}
	fmt.Printf("%d attacks on %d connections; memory limit by %s\n", len(attacks), t.connections, t.cluster.limitedBy())
	if t.short == 0 {
		for _, a := range attacks {
			err := t.observe(ctx, a.name, func() error {
				return t.attack(ctx, time.Duration(max(a.rounds, 1))*t.round, func() attack { return a })
			})
			if err != nil {
				return err
			}
		}
	}
	if err := t.administer(ctx); err != nil {
		return err
	}
	mix := mixOf(attacks, t.Seed)
	err = t.observe(ctx, "all attacks together", func() error { return t.attack(ctx, max(t.short, 20*t.round), mix) })
	if err != nil {
		return err
	}
	fmt.Println(t.quiet.summary())
	err = t.failOver(ctx, mix)
	if err != nil {
		return err
	}
	return t.restart(ctx)
}

// prepare stores the tenant's data, and returns the attacks to run.
func (t *trial) prepare(ctx context.Context) ([]attack, error) {
	only, err := regexp.Compile(t.only)
	if err != nil {
		return nil, err
	}
	data, err := storeTenantData(ctx, t.cluster)
	if err != nil {
		return nil, err
	}
	routes, err := httpAttacks(ctx, t.cluster)
	if err != nil {
		return nil, err
	}
	mirrored, err := mirrorAttacks(ctx, t.cluster, data)
	if err != nil {
		return nil, err
	}
	tiered, err := tierAttacks(ctx, t.cluster, data)
	if err != nil {
		return nil, err
	}
	onSchemas, err := schemaAttacks(ctx, t.cluster, data)
	if err != nil {
		return nil, err
	}
	attacks := slices.Concat(queueAttacks(data), mirrored, tiered, onSchemas, workQueueAttacks(data), nodeRequestAttacks(data), routes, requestAttacks(data), controllerAttacks(data), kerberosAttacks(t.cluster))
	if t.memoryMiB > uncachedMiB {
		if err := data.storeBacklog(ctx, t.cluster); err != nil {
			return nil, err
		}
		attacks = append(attacks, cacheAttacks(data)...)
	}
	attacks = slices.DeleteFunc(attacks, func(a attack) bool { return !only.MatchString(a.name) })
	if len(attacks) == 0 {
		return nil, fmt.Errorf("no attack matches %q", t.only)
	}
	return attacks, nil
}

// mixOf returns a function that goes through the attacks in a random order, again and again. It is safe for concurrent use.
func mixOf(attacks []attack, seed uint64) func() attack {
	queue := make(chan attack, len(attacks))
	for _, i := range rand.New(rand.NewPCG(seed, 0)).Perm(len(attacks)) {
		queue <- attacks[i]
	}
	return func() attack {
		a := <-queue
		queue <- a
		return a
	}
}

// observe runs f, and checks how the quiet user and the nodes have fared meanwhile. It returns an error only if the
// test cannot go on.
func (t *trial) observe(ctx context.Context, name string, f func() error) error {
	err := f()
	slowest, quietErr := t.quiet.settle(ctx)
	peak, nodesErr := t.cluster.check()
	fmt.Printf("%-72s %4d MiB  %s\n", name, peak>>20, slowest)
	err = errors.Join(err, nodesErr, ctx.Err())
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	if quietErr == nil && slowest.took > t.patience {
		quietErr = fmt.Errorf("the quiet user's %s", slowest)
	}
	if quietErr != nil {
		fmt.Println("FAILED:", quietErr)
		t.failures = append(t.failures, fmt.Errorf("%s: %w", name, quietErr))
	}
	return nil
}

// failOver kills the leader of one of the quiet user's partitions during the attacks, and starts it again after them.
func (t *trial) failOver(ctx context.Context, mix func() attack) error {
	t.quiet.pause()
	attackCtx, stop := context.WithCancel(ctx)
	done := make(chan error, 1)
	go func() { done <- t.attack(attackCtx, rig.Patience, mix) }()
	_ = rig.Sleep(ctx, 2*t.round) // the next call reports the end of ctx
	took, err := t.cluster.replaceLeader(ctx, quietTopic)
	stop()
	err = errors.Join(err, <-done)
	if err != nil {
		return fmt.Errorf("failover: %w", err)
	}
	fmt.Printf("a killed leader was replaced after %v\n", took.Round(time.Millisecond))
	if took > t.patience {
		t.failures = append(t.failures, fmt.Errorf("the failover took %v", took))
	}
	return t.cluster.Start(ctx, quietTopic)
}

// restart kills all nodes, and checks that they recover what the attacks have left, and serve the quiet user again.
func (t *trial) restart(ctx context.Context) error {
	_, err := t.cluster.check()
	err = errors.Join(err, t.cluster.Kill())
	if err == nil {
		err = t.cluster.Start(ctx, quietTopic)
	}
	if err != nil {
		return fmt.Errorf("restart: %w", err)
	}
	t.quiet.resume()
	_, _ = t.quiet.settle(ctx) // its clients need time to find the new leaders
	return t.observe(ctx, "after a restart of all nodes", func() error { return rig.Sleep(ctx, 6*t.round) })
}
