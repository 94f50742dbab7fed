package hostile

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"millrace/bench/load/proc"
	"millrace/broker/feature/tier/store"
	"millrace/broker/feature/tier/store/storetest"
	"millrace/tools/test/rig"
)

// administer runs the rounds with an administrator's commands. --only selects them like attacks.
func (t *trial) administer(ctx context.Context) (err error) {
	round := func(name string, f func() error) {
		if err == nil && t.short == 0 && regexp.MustCompile(t.only).MatchString(name) {
			err = t.observe(ctx, name, f)
		}
	}
	round("commands: export", func() error { return t.command(ctx, t.cluster.Nodes[0], "export") })
	round("commands: a store with endless objects", func() error { return t.withEndless(ctx, store.Get) })
	round("commands: a store with endless listings", func() error { return t.withEndless(ctx, store.List) })
	return err
}

func (t *trial) command(ctx context.Context, n *rig.Broker, args ...string) error {
	cmd := exec.CommandContext(ctx, t.Binary, append(args, "--brokers", n.Addr)...)
	var messages strings.Builder
	peak := peakMemory{cmd: cmd}
	cmd.Stdout, cmd.Stderr = &peak, &messages
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%v: %w: %.1000s", args, err, &messages)
	}
	fmt.Printf("the command %s has used %.0f MiB\n", args[0], peak.mib)
	if peak.mib > float64(t.memoryMiB) {
		return fmt.Errorf("%v has used more memory than a node has", args)
	}
	return nil
}

// peakMemory measures a command while that prints. The usage at its exit would include the memory of this process.
type peakMemory struct {
	cmd *exec.Cmd
	mib float64
}

func (p *peakMemory) Write(b []byte) (int, error) {
	usage, _ := proc.Of(p.cmd.Process.Pid) // it may have ended
	p.mib = max(p.mib, usage.PeakMiB)
	return len(b), nil
}

// withEndless has every node read the backups several times at once, while the store's answers to one operation on them never end.
func (t *trial) withEndless(ctx context.Context, operation store.Operation) error {
	if err := t.cluster.store.Direct.Put(ctx, "foreign/backups/0000000001-0000000001-0000000001-0.backup.plain", []byte{0}); err != nil {
		return err
	}
	var reached atomic.Bool
	t.cluster.store.SetFaults(func(r storetest.Request) storetest.Fault {
		if r.Operation != operation || !strings.HasPrefix(r.Name, "foreign/") {
			return withLatency(r)
		}
		reached.Store(true)
		return storetest.Endless
	})
	defer t.cluster.store.SetFaults(withLatency)
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	return rig.Together(slices.Repeat(t.cluster.Nodes, 4), func(n *rig.Broker) error {
		if err := t.command(ctx, n, "backup", "verify"); err == nil || !reached.Load() {
			return errors.Join(err, errors.New("backup verify has not failed because of the store"))
		}
		return nil
	})
}
