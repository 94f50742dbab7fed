package cluster

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"

	"millrace/tools/test/rig"
)

type options struct {
	rig.Run   // without a Binary, the suite builds the program
	oldBinary string
	schedules int
	limit     time.Duration
	parallel  int
	keepGoing bool
	dryRun    bool

	network      string
	topology     string
	kinds        []kind
	workloads    []string
	store        string
	secure       bool
	plant        string
	keepOldEpoch bool
	unordered    bool
	busy         bool
	busyDuration time.Duration
	everything   bool
	duration     time.Duration // of everything
	slowdown     int64         // likewise

	benchmark benchmarkOptions

	// replayFlags are those of the given flags that affect a schedule, other than the seed.
	replayFlags []string
}

// Main runs the suite.
func Main() { rig.Main(parseOptions, run) }

func parseOptions(args []string) (o options, err error) {
	var kinds, workloads string
	o.Run = rig.Run{Name: "cluster", Seed: 1 + rand.Uint64N(1e9)}
	f := o.Flags()
	f.IntVar(&o.schedules, "schedules", 20, "number of schedules, with consecutive seeds; by default 1 with --seed, and unlimited with --limit")
	f.DurationVar(&o.limit, "limit", 0, "start no further schedule after this time")
	f.IntVar(&o.parallel, "parallel", 1, "number of schedules that run at the same time")
	f.BoolVar(&o.keepGoing, "keep-going", false, "continue after a schedule has failed")
	f.BoolVar(&o.dryRun, "dry-run", false, "only print the schedules")
	var driverFlags []string
	f.VisitAll(func(f *flag.Flag) { driverFlags = append(driverFlags, f.Name) })

	f.StringVar(&o.network, "network", "auto", "how links are cut: namespaces, proxy or auto")
	f.StringVar(&o.topology, "topology", "", "draw only this topology: "+strings.Join(topologyNames(), ", "))
	f.StringVar(&kinds, "faults", "", "draw only these kinds of fault, separated by commas: "+strings.Join(kindNames(), ", "))
	f.StringVar(&workloads, "workloads", "", "run these workloads, separated by commas: "+strings.Join(workloadNames, ", "))
	f.StringVar(&o.store, "store", someSchedules, "which schedules have tiered topics, on a store with faults: some, all or none")
	f.BoolVar(&o.secure, "secure", false, "secure every listener, use an authorizer, and rotate the certificates all the time")
	bugs := strings.Join(slices.Sorted(maps.Keys(plantedBugs)), ", ")
	f.StringVar(&o.plant, "plant", "", "build the program with a bug, and succeed only if the bug is found: "+bugs)
	f.BoolVar(&o.keepOldEpoch, "keep-old-epoch", false, "expose the old transaction protocol to delayed requests that it cannot handle; the run should fail")
	f.BoolVar(&o.unordered, "unordered", false, "leave share.ordered out of the workload ordered-keys; the run should fail")
	f.StringVar(&o.oldBinary, "upgrade-from", "", "instead of injecting faults, test a rolling upgrade from this program")
	f.BoolVar(&o.busy, "busy", false, "instead of injecting faults, check that busy processors and short disk stalls disturb no client")
	f.DurationVar(&o.busyDuration, "busy-duration", 10*time.Minute, "how long --busy runs")
	f.BoolVar(&o.everything, "everything", false, "run one secured cluster with all features for a long time, and check that its use of resources is flat")
	f.DurationVar(&o.duration, "duration", 2*time.Hour, "how long --everything runs, without its final check")
	f.Int64Var(&o.slowdown, "slowdown", 3, "with --everything, the factor of the workloads' pauses; raise it if the progress lines show no idle CPU")
	o.benchmark.declare(f)
	if err := f.Parse(args); err != nil {
		return o, err
	}
	given := map[string]bool{}
	f.Visit(func(f *flag.Flag) {
		given[f.Name] = true
		if f.Name == "bin" || !slices.Contains(driverFlags, f.Name) {
			o.replayFlags = append(o.replayFlags, fmt.Sprintf("--%s=%v", f.Name, f.Value))
		}
	})
	switch {
	case given["schedules"]:
	case o.limit > 0:
		o.schedules = math.MaxInt
	case given["seed"] || o.busy || o.everything || o.oldBinary != "":
		o.schedules = 1
	}
	if o.everything {
		o.secure, o.Keep = true, true
	}
	isComma := func(r rune) bool { return r == ',' }
	for name := range strings.FieldsFuncSeq(kinds, isComma) {
		o.kinds = append(o.kinds, kind(name))
	}
	o.workloads = strings.FieldsFunc(workloads, isComma)
	return o, o.validate()
}

func (o options) validate() error {
	_, isBug := plantedBugs[o.plant]
	switch {
	case o.parallel < 1 || o.schedules < 1:
		return errors.New("--parallel and --schedules must be at least 1")
	case !slices.Contains([]string{"auto", "namespaces", "proxy"}, o.network):
		return errors.New("--network must be namespaces, proxy or auto")
	case !slices.Contains([]string{someSchedules, allSchedules, noSchedules}, o.store):
		return errors.New("--store must be some, all or none")
	case o.topology != "" && !slices.Contains(topologyNames(), o.topology):
		return errors.New("--topology must be one of " + strings.Join(topologyNames(), ", "))
	case slices.ContainsFunc(o.kinds, func(k kind) bool { return !slices.Contains(kindNames(), string(k)) }):
		return errors.New("--faults must be among " + strings.Join(kindNames(), ", "))
	case slices.ContainsFunc(o.workloads, func(name string) bool { return !slices.Contains(workloadNames, name) }):
		return errors.New("--workloads must be among " + strings.Join(workloadNames, ", "))
	case o.secure && slices.Contains(o.workloads, orderedKeys):
		return errors.New("the workload ordered-keys cannot be combined with --secure or --everything")
	case o.everything && (o.busy || o.oldBinary != ""):
		return errors.New("--everything cannot be combined with --busy or --upgrade-from")
	case o.duration < shortestRun || o.duration > longestRun:
		return fmt.Errorf("--duration must be from %v to %v", shortestRun, longestRun)
	case o.oldBinary != "" && (o.secure || o.busy):
		return errors.New("--upgrade-from cannot be combined with --secure or --busy")
	case o.plant != "" && !isBug:
		return errors.New("--plant names no bug; see --help")
	case o.plant != "" && o.Binary != "":
		return errors.New("--plant cannot be combined with --bin")
	}
	return nil
}

func topologyNames() (names []string) {
	for _, t := range topologies {
		names = append(names, t.name)
	}
	return slices.Compact(names)
}

func kindNames() (names []string) {
	for _, w := range weights {
		names = append(names, string(w.kind))
	}
	return names
}

func run(ctx context.Context, o options) error {
	if encoded := os.Getenv(jobVariable); encoded != "" {
		return runJob(ctx, o, encoded)
	}
	return o.InDir(func(dir string) error {
		if o.benchmark.enabled {
			return runBenchmark(ctx, o, dir)
		}
		return drive(ctx, o, dir)
	})
}
