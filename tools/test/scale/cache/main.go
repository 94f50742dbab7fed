package cache

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"millrace/bench/load"
	"millrace/bench/load/proc"
	"millrace/tools/test/rig"
)

const (
	gb          = 1_000_000_000
	recordBytes = 1000
	// metadataBytes allows for blocks of directories and indexes, which the node reads now and then whatever consumers do.
	metadataBytes = 64 << 10
)

type scenario struct {
	name   string
	nodes  int
	memory int64 // the limit for all nodes together
	run    func(*cluster, context.Context) error
}

var scenarios = []scenario{
	{"behind", 1, 8 * gb, (*cluster).behind},
	{"replicated", 3, 8 * gb, (*cluster).replicated},
	{"scan", 1, 2 << 30, (*cluster).scan},
	{"pressure", 3, 4 << 30, (*cluster).pressure},
}

type options struct {
	rig.Run
	only string
}

// Main runs the suite.
func Main() { rig.Main(parse, run) }

func parse(args []string) (options, error) {
	o := options{Run: rig.Run{Name: "cache", Binary: rig.BuiltBinary}}
	f := o.Flags()
	f.StringVar(&o.only, "only", "", "run only these scenarios, separated by commas: behind, replicated, scan, pressure")
	err := f.Parse(args)
	return o, err
}

func run(ctx context.Context, o options) (err error) {
	selected := slices.DeleteFunc(slices.Clone(scenarios), func(s scenario) bool {
		return o.only != "" && !slices.Contains(strings.Split(o.only, ","), s.name)
	})
	if len(selected) == 0 {
		return fmt.Errorf("no scenario is called %q", o.only)
	}
	for _, s := range selected {
		fmt.Println(s.name)
		err = errors.Join(err, o.Part(s.name).InDir(func(dir string) error { return s.runIn(ctx, o.Binary, dir) }))
	}
	return err
}

func (s scenario) runIn(ctx context.Context, binary, dir string) (err error) {
	cgroup := rig.NewMemoryCgroup(fmt.Sprintf("millrace-cache-%d", os.Getpid()), s.memory)
	if cgroup == "" {
		return errors.New("failed to create a memory cgroup; run the suite as root")
	}
	defer func() { err = errors.Join(err, os.Remove(cgroup)) }()
	c, err := rig.NewCluster(binary, dir, s.nodes, []string{"log.scrub.bytes.per.second=0"}) // the scrubber reads the disk
	if err != nil {
		return err
	}
	defer c.Kill()
	for _, n := range c.Nodes {
		n.WritePIDTo(filepath.Join(cgroup, "cgroup.procs"))
	}
	if err := c.Start(ctx); err != nil {
		return err
	}
	return errors.Join(s.run(&cluster{c, cgroup}, ctx), c.CheckRunning())
}

type cluster struct {
	*rig.Cluster
	cgroup string // directory
}

// topic is a topic with the number of bytes that it gets.
type topic struct {
	name                 string
	partitions, replicas int
	bytes                int64
}

func (c *cluster) behind(ctx context.Context) error {
	t := topic{"recent", 16, 1, 2 * gb}
	if err := c.load(ctx, "produce", t); err != nil {
		return err
	}
	return errors.Join(c.consumeFromMemory(ctx, t), c.consumeFromMemory(ctx, t))
}

func (c *cluster) replicated(ctx context.Context) error {
	t := topic{"recent", 1, 3, gb}
	if err := c.load(ctx, "produce", t); err != nil {
		return err
	}
	cached, err := c.cachedBytes(ctx)
	if cached > t.bytes {
		return fmt.Errorf("the nodes cache %d bytes of a topic of %d", cached, t.bytes)
	}
	return errors.Join(err, c.consumeFromMemory(ctx, t))
}

func (c *cluster) scan(ctx context.Context) error {
	old, recent := topic{"old", 1, 1, 3 * gb}, topic{"recent", 1, 1, 6 * gb / 10}
	if err := errors.Join(c.load(ctx, "produce", old), c.load(ctx, "produce", recent), c.load(ctx, "consume", old)); err != nil {
		return err
	}
	return c.consumeFromMemory(ctx, recent)
}

func (c *cluster) pressure(ctx context.Context) error {
	const otherBytes = 2000 << 20
	t := topic{"recent", 6, 1, 3 * gb}
	if err := c.load(ctx, "produce", t); err != nil {
		return err
	}
	before, err := c.cachedBytes(ctx)
	if err != nil {
		return err
	}
	// The second program fills a buffer that does not fit beside the caches.
	script := fmt.Sprintf(`echo $$ >"$0" && exec dd if=/dev/zero of=/dev/null bs=%d count=2`, otherBytes)
	if out, err := exec.CommandContext(ctx, "sh", "-c", script, filepath.Join(c.cgroup, "cgroup.procs")).CombinedOutput(); err != nil {
		return fmt.Errorf("another program in the cgroup has failed: %w: %s", err, out)
	}
	after, err := c.cachedBytes(ctx)
	fmt.Printf("  the caches went from %d to %d MiB while another program took %d MiB\n", before>>20, after>>20, otherBytes>>20)
	if err == nil && after >= before {
		err = errors.New("the caches have not shrunk")
	}
	return errors.Join(err, c.load(ctx, "consume", t))
}

func (c *cluster) cachedBytes(ctx context.Context) (int64, error) {
	return c.metric(ctx, "millrace_log_cache_bytes")
}

// metric returns the sum of a metric over all nodes.
func (c *cluster) metric(ctx context.Context, name string) (sum int64, _ error) {
	for _, n := range c.Nodes {
		metrics, err := rig.Get(ctx, "http://"+n.HTTP+"/metrics")
		if err != nil {
			return 0, err
		}
		for line := range strings.Lines(string(metrics)) {
			if strings.HasPrefix(line, name) {
				fields := strings.Fields(line)
				bytes, _ := strconv.ParseFloat(fields[len(fields)-1], 64)
				sum += int64(bytes)
			}
		}
	}
	return sum, nil
}

func (c *cluster) consumeFromMemory(ctx context.Context, t topic) error {
	before, err := c.reads(ctx)
	if err = errors.Join(err, c.load(ctx, "consume", t)); err != nil {
		return err
	}
	after, err := c.reads(ctx)
	records, disk := after.records-before.records, after.disk-before.disk
	fmt.Printf("  %d bytes of records were read from files, and %d bytes from disk\n", records, disk)
	if err == nil && (records > 0 || disk > metadataBytes) {
		err = fmt.Errorf("consuming %d recent bytes has read %d bytes from files and %d from disk", t.bytes, records, disk)
	}
	return err
}

// reads are the bytes that all nodes have read so far.
type reads struct {
	records int64 // from segment files, even if the page cache had them
	disk    int64
}

func (c *cluster) reads(ctx context.Context) (r reads, err error) {
	r.records, err = c.metric(ctx, "millrace_log_file_read_bytes_total")
	for _, pid := range c.pids() {
		n, failed := proc.DiskReadBytes(pid)
		r.disk, err = r.disk+n, errors.Join(err, failed)
	}
	return r, err
}

func (c *cluster) pids() (pids []int) {
	for _, n := range c.Nodes {
		pids = append(pids, n.PID())
	}
	return pids
}

// load produces or consumes all of t. The consumer checks the CRC of each batch.
func (c *cluster) load(ctx context.Context, mode string, t topic) error {
	l := load.Defaults()
	l.Mode, l.Seeds, l.BrokerPIDs, l.MaxTime = mode, strings.Split(c.Bootstrap(), ","), c.pids(), 10*time.Minute
	l.Topic, l.Partitions, l.Replicas, l.Size, l.Records = t.name, t.partitions, t.replicas, recordBytes, t.bytes/recordBytes
	return l.Run(ctx, func(r load.Result) error {
		fmt.Printf("  %s %s: %.0f MB/s, %.2f CPU s/GB; %.0f MiB resident\n", mode, t.name, r.MBPerS, r.BrokerCPUS/r.GB(), r.BrokerRSSMiB)
		if r.Errors > 0 {
			return fmt.Errorf("%s %s: %d records have failed", mode, t.name, r.Errors)
		}
		return nil
	})
}
