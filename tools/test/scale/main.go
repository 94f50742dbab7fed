package scale

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"millrace/bench/load"
	"millrace/bench/load/launch"
	"millrace/bench/load/proc"
	"millrace/tools/test/rig"
)

const (
	gb = 1_000_000_000
	// The cache would count as resident memory, and the scrubber reads the disk.
	noCache, noScrubber = "log.cache.bytes=0", "log.scrub.bytes.per.second=0"
	scenarioLimit       = 30 * time.Minute
)

type scenario struct {
	name     string
	run      func(*cluster, context.Context) error
	nodes    int
	memory   int64 // the limit of a cgroup for all nodes together; 0 for none
	settings []string
}

var scenarios = []scenario{
	{"cache-behind", (*cluster).behind, 1, 8 * gb, []string{noScrubber}},
	{"cache-replicated", (*cluster).replicated, 3, 8 * gb, []string{noScrubber}},
	{"cache-scan", (*cluster).scan, 1, 2 << 30, []string{noScrubber}},
	{"cache-pressure", (*cluster).pressure, 3, 4 << 30, []string{noScrubber}},
	{"connections", (*cluster).connections, 1, 0, []string{noCache}},
	{"partitions", partitions{topics: 1000, each: 100, cleanStart: 20 * time.Second}.run, 1, 0, nil},
	{"written-partitions", partitions{topics: 4096, each: 1, cleanStart: time.Second}.run, 1, 0, nil},
	{"cluster-partitions", partitions{topics: 2000, each: 100, cleanStart: time.Minute}.run, 3, 0, nil},
	{"nodes", (*cluster).manyNodes, 30, 0, nil},
	{"compaction", (*cluster).compaction, 1, 0, compactionSettings},
	{"full-load", (*cluster).fullLoad, 1, 0, fullLoadSettings},
}

type options struct {
	rig.Run
	only    []string
	divisor int
	logDirs int
	strict  bool
}

// Main runs the suite.
func Main() { rig.Main(parse, run) }

func parse(args []string) (options, error) {
	o := options{Run: rig.Run{Name: "scale", Binary: rig.BuiltBinary}}
	var names []string
	for _, s := range scenarios {
		names = append(names, s.name)
	}
	f := o.Flags()
	only := f.String("only", strings.Join(names, ","), "the scenarios to run")
	f.IntVar(&o.divisor, "divide", 1, "divide the numbers of connections, topics, keys and compacted records by this, for a smoke test")
	f.IntVar(&o.logDirs, "log-dirs", 1, "number of log dirs of each node, all on one file system")
	f.BoolVar(&o.strict, "strict", false, "fail if a time misses its target")
	if err := f.Parse(args); err != nil {
		return o, err
	}
	o.only = strings.Split(*only, ",")
	if o.divisor < 1 || o.divisor > 100 || slices.ContainsFunc(o.only, func(name string) bool { return !slices.Contains(names, name) }) {
		return o, fmt.Errorf("--divide must be from 1 to 100, and --only among %v", names)
	}
	needsRoot := func(s scenario) bool { return s.memory > 0 && slices.Contains(o.only, s.name) }
	if os.Geteuid() != 0 && slices.ContainsFunc(scenarios, needsRoot) {
		return o, fmt.Errorf("the scenarios of the cache need root; choose others with --only among %v", names)
	}
	return o, nil
}

func run(ctx context.Context, o options) (err error) {
	for _, s := range scenarios {
		if slices.Contains(o.only, s.name) && ctx.Err() == nil {
			fmt.Println(s.name)
			err = errors.Join(err, o.Part(s.name).InDir(func(dir string) error { return s.runIn(ctx, o, dir) }))
		}
	}
	return err
}

// cluster is the nodes of one scenario.
type cluster struct {
	*rig.Cluster
	options
	cgroup string // directory
}

func (s scenario) runIn(ctx context.Context, o options, dir string) (err error) {
	ctx, cancel := context.WithTimeout(ctx, scenarioLimit)
	defer cancel()
	c := &cluster{options: o}
	settings := s.settings
	if slices.Contains(settings, noCache) {
		// These scenarios bound the memory of a node that has 256 MiB of slabs, and the config is per log dir.
		settings = append(slices.Clone(settings), fmt.Sprint("log.slab.bytes=", (256<<20)/o.logDirs))
	}
	if c.Cluster, err = rig.NewCluster(o.Binary, dir, s.nodes, settings); err != nil {
		return err
	}
	if s.memory > 0 {
		if c.cgroup = launch.NewMemoryCgroup(fmt.Sprint("millrace-scale-", os.Getpid()), s.memory); c.cgroup == "" {
			return errors.New("failed to create a memory cgroup; run the suite as root")
		}
		defer func() { err = errors.Join(err, os.Remove(c.cgroup)) }()
	}
	defer c.Kill()
	for _, n := range c.Nodes {
		n.UseLogDirs(n.Data, o.logDirs)
		if s.memory > 0 {
			n.WritePIDTo(filepath.Join(c.cgroup, "cgroup.procs"))
		} else if s.nodes > 3 { // each would size its buffers to the whole machine
			n.RunUnder("env", "GOMEMLIMIT=256MiB")
		}
	}
	if err := c.Start(ctx); err != nil {
		return err
	}
	return errors.Join(s.run(c, ctx), c.CheckRunning())
}

func (c *cluster) pids() (pids []int) {
	for _, n := range c.Nodes {
		pids = append(pids, n.PID())
	}
	return pids
}

// generate runs a load of at most one phase. A record that fails is an error.
func (c *cluster) generate(ctx context.Context, l load.Options) (result load.Result, _ error) {
	l.Seeds, l.BrokerPIDs = strings.Split(c.Bootstrap(), ","), c.pids()
	if err := l.Check(); err != nil {
		return result, err
	}
	err := l.Run(ctx, func(r load.Result) error {
		result = r
		fmt.Printf("  %s %s: %d records, %.0f MB/s, %.2f CPU s/GB\n", l.Mode, l.Topic, r.Records, r.MBPerS, r.BrokerCPUGB)
		if r.Errors > 0 {
			return fmt.Errorf("%s %s: %d records have failed: %s", l.Mode, l.Topic, r.Errors, r.FirstError)
		}
		return nil
	})
	return result, err
}

// timed prints how long f takes.
func (c *cluster) timed(what string, target time.Duration, f func() error) error {
	began := time.Now()
	if err := f(); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	took := time.Since(began).Round(time.Millisecond)
	fmt.Printf("  %s: %v (target %v)\n", what, took, target)
	if c.strict && took > target {
		return fmt.Errorf("%s has missed its target", what)
	}
	return nil
}

// checkResources fails if a node has ever had more resident memory than the limit, or has too many open files.
func (c *cluster) checkResources(limitBytes int64) error {
	const filesLimit = 20_000
	const logDirBytes = 8e6 // the fixed memory of each further log dir, as docs/sizing.md gives it
	limitBytes += int64(c.logDirs-1) * logDirBytes
	var peakBytes, files int64
	for _, n := range c.Nodes {
		usage, usageErr := proc.Of(n.PID())
		_, open, _, err := n.Resources()
		if err = errors.Join(err, usageErr); err != nil {
			return err
		}
		peakBytes, files = max(peakBytes, int64(usage.PeakMiB)<<20), max(files, open)
	}
	fmt.Printf("  a node has used at most %d MB, and has at most %d open files\n", peakBytes/1e6, files)
	if peakBytes > limitBytes || files > filesLimit {
		return fmt.Errorf("a node has exceeded %d MB or %d open files", limitBytes/1e6, filesLimit)
	}
	return nil
}
