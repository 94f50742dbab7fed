package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"millrace/tools/test/rig"
)

// jobVariable holds the job of a copy of this program.
const jobVariable = "CLUSTER_TEST_JOB"

// cleanUpLimit is how long a job has to clean up after SIGTERM.
const cleanUpLimit = 30 * time.Second

// A job is one schedule. It runs in a copy of this program, which has the same flags.
type job struct {
	Seed   uint64
	Dir    string
	Binary string
	// Namespaces, Disks and Clock say what the machine and the binary allow.
	Namespaces, Disks, Clock bool
	// Measurement takes the place of the schedule in a job of --benchmark.
	Measurement *measurement
}

// A result is the outcome of a job.
type result struct {
	Summary string
	Failure string // empty after a success
	Anomaly bool   // the failure is a rig.ErrAnomaly
	// Gaps is the outcome of a measurement.
	Gaps gaps
}

func (j job) resultFile() string { return filepath.Join(j.Dir, "result.json") }

// choices returns what the flags ask for and the job can do, and the names of what it cannot do.
func (j job) choices(o options) (c choices, leftOut []string) {
	for _, w := range weights {
		switch k := w.kind; {
		case len(o.kinds) > 0 && !slices.Contains(o.kinds, k):
		case k.needsMount() && !j.Disks, k == wrongClock && !j.Clock:
			leftOut = append(leftOut, string(k))
		default:
			c.kinds = append(c.kinds, k)
		}
	}
	for _, t := range topologies {
		switch {
		case o.topology != "" && t.name != o.topology, o.everything && t != threeNodes:
		case t.grown && (!j.Namespaces || o.secure): // the tutorial's commands give a node one plaintext port
			leftOut = append(leftOut, "topology "+t.name)
		default:
			c.topologies = append(c.topologies, t)
		}
	}
	c.store = o.store
	switch {
	case len(o.workloads) > 0:
		c.workloads = o.workloads
	case o.plant != "":
		c.workloads = []string{plantedBugs[o.plant].workload}
	case o.keepOldEpoch:
		c.workloads = []string{exactlyOnce}
	}
	return c, slices.Compact(leftOut)
}

func (j job) schedule(o options) schedule {
	switch {
	case o.oldBinary != "":
		return schedule{seed: j.Seed, topology: threeNodes}
	case o.busy:
		return schedule{seed: j.Seed, topology: threeNodes, workloads: []string{franzGo, librdkafka}}
	}
	c, _ := j.choices(o)
	if o.everything {
		return drawEverything(j.Seed, c, o.duration)
	}
	return draw(j.Seed, c)
}

// run runs the job in a new process. When it returns, the job has left only the files in its directory.
func (j job) run(ctx context.Context) (r result) {
	encoded, _ := json.Marshal(j) // it cannot fail for this type
	cmd := exec.CommandContext(ctx, "/proc/self/exe", os.Args[1:]...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), jobVariable+"="+string(encoded)), os.Stdout, os.Stderr
	// In a process group of its own, the job does not get the terminal's SIGINT, and neither do its nodes.
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM, Setpgid: true}
	if j.Namespaces {
		cmd.SysProcAttr.Unshareflags = privateNamespaces
	}
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGTERM) }, cleanUpLimit
	runErr := cmd.Run()
	written, err := os.ReadFile(j.resultFile())
	if err == nil {
		err = json.Unmarshal(written, &r)
	}
	if err != nil {
		return result{Failure: errors.Join(errors.New("the tester has failed"), runErr, err, thawAbandonedDisks(j.Dir)).Error()}
	}
	return r
}

// runJob is the main function of a job's process.
func runJob(ctx context.Context, o options, encoded string) error {
	var j job
	if err := json.Unmarshal([]byte(encoded), &j); err != nil {
		return fmt.Errorf("%s: %w", jobVariable, err)
	}
	var r result
	var err error
	if j.Measurement != nil {
		r.Gaps, err = j.Measurement.run(ctx, o, j)
	} else {
		r.Summary, err = runTrial(ctx, o, j)
	}
	if err != nil {
		r.Failure, r.Anomaly = err.Error(), errors.Is(err, rig.ErrAnomaly)
	}
	written, err := json.Marshal(r)
	return errors.Join(err, os.WriteFile(j.resultFile(), written, 0o644))
}
