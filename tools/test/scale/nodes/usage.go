package nodes

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"millrace/bench/load/proc"
	"millrace/tools/test/rig"
)

// settleTime lets the nodes finish the work that the last writes have caused.
const settleTime = 3 * time.Second

// reportIdle prints what the nodes use while no client sends records.
func (t *trial) reportIdle(ctx context.Context) error {
	if err := rig.Sleep(ctx, settleTime); err != nil {
		return err
	}
	before := make([]proc.Usage, t.nodes)
	for i, n := range t.cluster.Nodes {
		var err error
		if before[i], err = proc.Of(n.PID()); err != nil {
			return err
		}
	}
	if err := rig.Sleep(ctx, t.idle); err != nil {
		return err
	}
	var cpu, rss, threads, sockets []float64
	for i, n := range t.cluster.Nodes {
		u, err := proc.Of(n.PID())
		if err != nil {
			return err
		}
		tasks, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*", n.PID()))
		cpu, rss = append(cpu, 100*u.Since(before[i]).CPUSeconds()/t.idle.Seconds()), append(rss, u.RSSMiB)
		threads, sockets = append(threads, float64(len(tasks))), append(sockets, float64(countSockets(n.PID())))
	}
	printSpread("CPU, % of a core", cpu)
	printSpread("RSS, MiB", rss)
	printSpread("threads", threads)
	printSpread("sockets", sockets)
	return nil
}

func countSockets(pid int) (n int) {
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
	for _, file := range files {
		if target, _ := os.Readlink(file); strings.HasPrefix(target, "socket:") {
			n++
		}
	}
	return n
}

func printSpread(what string, values []float64) {
	slices.Sort(values)
	fmt.Printf("%-52s median %.1f, highest %.1f\n", "idle node: "+what, values[len(values)/2], values[len(values)-1])
}
