package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"time"

	"millrace/tools/test/rig"
)

// An injector carries out the faults of one round, each on a goroutine of its own.
type injector struct {
	*trial
	layout layout
	began  time.Time
}

// until waits for a time of the round.
func (in injector) until(ctx context.Context, at time.Duration) error {
	return rig.Sleep(ctx, time.Until(in.began.Add(at)))
}

// run injects a fault at its start, and repairs it at its end. When ctx ends first, it leaves no disk frozen.
func (in injector) run(ctx context.Context, f fault) error {
	if err := in.until(ctx, f.start-f.copyAge); err != nil {
		return err
	}
	release := in.reserve(f)
	defer func() {
		for _, v := range f.victims {
			release[v.node]()
		}
	}()
	n, rng := in.cluster.node(f.node()), rand.New(rand.NewPCG(f.seed, 0))
	if f.damage == rollback {
		if err := forEach(n.chosenDisks(f.disk), (*disk).takeCopy); err != nil {
			return err
		}
	}
	if err := in.until(ctx, f.start); err != nil {
		return err
	}
	in.timeline.Print(f)
	switch {
	case f.kind.isCommand():
		return in.command(ctx, f, rng)
	case f.kind.endsProcess():
		return in.restart(ctx, f, rng, release)
	case f.kind == corruption:
		return in.damage(f, rng)
	}
	e := effect{sick: []int32{n.id}, silent: f.kind == pause || f.kind == noDescriptors}
	if f.kind == cutLinks {
		e = effect{cuts: in.linksToCut(f, rng)}
	}
	defer in.monitor.add(e)()
	during, cancel := context.WithDeadline(ctx, in.began.Add(f.victims[0].end))
	defer cancel()
	if err := cmp.Or(in.hold(during, f, e.cuts, rng), context.Cause(ctx)); err != nil {
		return err
	}
	if f.kind == failingDisk {
		return in.repairDisk(ctx, n, f.disk)
	}
	in.timeline.Printf("repaired: %v", f)
	return nil
}

// reserve waits until the earlier faults that exclude f are repaired. It returns the function that releases each node,
// which may be called twice.
func (in injector) reserve(f fault) map[int32]func() {
	release := map[int32]func(){}
	for _, n := range in.cluster.nodes { // in one order for all faults
		if !slices.ContainsFunc(f.victims, func(v victim) bool { return v.node == n.id }) {
			continue
		}
		var locks []*sync.Mutex
		if f.kind.usesProcess() {
			locks = append(locks, &n.processInUse)
		}
		if f.usesDisk() {
			locks = append(locks, &n.disksInUse)
		}
		for _, l := range locks {
			l.Lock()
		}
		release[n.id] = sync.OnceFunc(func() {
			for _, l := range locks {
				l.Unlock()
			}
		})
	}
	return release
}

// hold keeps a fault of a running node active until ctx ends.
func (in injector) hold(ctx context.Context, f fault, links []link, rng *rand.Rand) error {
	n := in.cluster.node(f.node())
	d := n.chosenDisks(f.disk)[0]
	// between waits for the end of ctx, unless the injection has failed.
	between := func(injected error, repair func() error) error {
		if injected != nil {
			return injected
		}
		<-ctx.Done()
		return repair()
	}
	switch f.kind {
	case cutLinks:
		in.timeline.Print("links: ", links)
		network := in.cluster.network
		return between(in.cuts.set(network, f, links), func() error { return in.cuts.set(network, f, nil) })
	case pause:
		return between(n.signal(syscall.SIGSTOP), func() error { return n.signal(syscall.SIGCONT) })
	case wrongClock:
		return between(n.setClock(f.clockOffset), func() error { return n.setClock(0) })
	case noDescriptors:
		if n.awaitReady(ctx) != nil { // a program cannot even be loaded without descriptors
			return nil
		}
		// With half of its descriptors, a node can use some of those that it closes again.
		open, err := n.openDescriptors()
		limit := []int{3, open / 2, open}[rng.IntN(3)]
		return between(errors.Join(err, n.limitDescriptors(uint64(limit))), func() error { return n.limitDescriptors(math.MaxUint64) })
	case frozenDisk:
		return between(d.Freeze(), d.Thaw)
	case slowDisk:
		return every(ctx, 50*time.Millisecond, func(ctx context.Context) error {
			return d.stall(ctx, time.Duration(100+rng.IntN(1400))*time.Millisecond)
		})
	case fullDisk:
		n.diskFull.Store(true)
		defer n.diskFull.Store(false)
		// A disk with a queue's headroom refuses producers below 12 %, and its leaders' batches below 6 %.
		left := []int64{0, 0, 4, 9}[rng.IntN(4)]
		// The node frees blocks by retention, and by giving up its reserve.
		return errors.Join(d.fill(left), every(ctx, pollInterval, func(context.Context) error { return d.fill(left) }), d.free())
	case failingDisk:
		n.diskFailing.Store(true)
		return between(d.Fail(), func() error { return nil })
	}
	return fmt.Errorf("unknown kind of fault %q", f.kind)
}

// repairDisk does what OPERATIONS.md says for a log dir that is offline.
func (in injector) repairDisk(ctx context.Context, n *node, choice diskChoice) error {
	if err := n.kill(); err != nil {
		return err
	}
	if err := n.chosenDisks(choice)[0].Remount(ctx); err != nil {
		return err
	}
	n.diskFailing.Store(false)
	in.timeline.Printf("node %d starts with its disk remounted", n.id)
	return n.start()
}

// restart ends the victims at the same moment, and starts each at its own time.
func (in injector) restart(ctx context.Context, f fault, rng *rand.Rand, release map[int32]func()) error {
	var nodes []*node
	recovered := map[int32]func(){}
	for _, v := range f.victims {
		nodes = append(nodes, in.cluster.node(v.node))
		recovered[v.node] = in.monitor.add(effect{sick: []int32{v.node}, down: true})
	}
	if f.kind != stop {
		// No node may react to the death of another.
		if err := forEach(nodes, func(n *node) error { return n.signal(syscall.SIGSTOP) }); err != nil {
			return err
		}
	}
	return rig.Together(f.victims, func(v victim) error {
		n := in.cluster.node(v.node)
		if err := endProcess(ctx, n, f.kind); err != nil {
			return in.failOn(err)
		}
		if n.id == f.node() && f.damage != undamaged {
			if err := in.damage(f, rng); err != nil {
				return in.failOn(err)
			}
		}
		if err := in.until(ctx, v.end); err != nil {
			return err
		}
		in.timeline.Printf("node %d starts", n.id)
		defer release[n.id]()
		defer recovered[n.id]()
		return n.start()
	})
}

func endProcess(ctx context.Context, n *node, k kind) error {
	switch k {
	case stop:
		return n.stop(ctx)
	case kill:
		return n.kill()
	}
	if err := errors.Join(forEach(n.disks, (*disk).Fail), n.kill()); err != nil {
		return err
	}
	return forEach(n.disks, func(d *disk) error { return d.Remount(ctx) })
}

func (in injector) damage(f fault, rng *rand.Rand) error {
	n := in.cluster.node(f.node())
	n.damaged.Store(true)
	e := (effect{sick: []int32{n.id}})
	if f.damage.isLatent() {
		in.monitor.add(e)
	} else {
		e.down = true
		in.monitor.addUntilInSync(e)
	}
	what, err := f.damage.inflict(n.chosenDisks(f.disk), rng)
	in.timeline.Printf("node %d: %s", n.id, what)
	return err
}

// linksToCut returns the links of a fault. For a leader and its followers, it chooses the partition.
func (in injector) linksToCut(f fault, rng *rand.Rand) (links []link) {
	led := slices.DeleteFunc(slices.Clone(in.layout.replicas), func(replicas []int32) bool { return replicas[0] != f.node() })
	if len(f.cuts) > 0 || len(led) == 0 {
		return f.cuts
	}
	for _, follower := range led[rng.IntN(len(led))][1:] {
		links = append(links, link{f.node(), follower}, link{follower, f.node()})
	}
	return links
}

// activeCuts combines the cuts of faults that overlap.
type activeCuts struct {
	mu      sync.Mutex
	byFault map[uint64][]cut // by the fault's seed
}

// set replaces the links that a fault cuts.
func (a *activeCuts) set(n network, f fault, links []link) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.byFault == nil {
		a.byFault = map[uint64][]cut{}
	}
	delete(a.byFault, f.seed)
	for _, l := range links {
		a.byFault[f.seed] = append(a.byFault[f.seed], cut{l, f.cutMode})
	}
	var all []cut
	for _, cuts := range a.byFault {
		all = append(all, cuts...)
	}
	return n.setCuts(all)
}
