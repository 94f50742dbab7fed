package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/metrics"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"millrace/tools/test/rig"
	"millrace/tools/test/rig/flat"
)

// httpPort is that of every node with --everything, each in its own network namespace.
const httpPort = 9644

// A sample is what one node uses at one time.
type sample struct {
	at, started               time.Time // the second is the start of the process
	rssBytes, files, maps     int64
	goroutines, heapGoalBytes int64
	diskBytes, entries        int64 // below the log dir
	corruptRanges             int64 // that the process has found
}

const sampleHeader = "second\tnode\tuptime_seconds\trss_bytes\theap_goal_bytes\tgoroutines\topen_files\tmaps\tdisk_bytes\tdir_entries"

var figures = []flat.Figure[sample]{
	{Limit: flat.ResidentBytes, Of: func(s sample) int64 { return s.rssBytes }},
	{Limit: flat.Goroutines, Of: func(s sample) int64 { return s.goroutines }},
	{Limit: flat.OpenFiles, Of: func(s sample) int64 { return s.files }},
	{Limit: flat.MemoryMaps, Of: func(s sample) int64 { return s.maps }},
	{Limit: flat.DiskBytes, Of: func(s sample) int64 { return s.diskBytes }},
	{Limit: flat.DirEntries, Of: func(s sample) int64 { return s.entries }},
}

func (s sample) uptime() time.Duration { return s.at.Sub(s.started).Round(time.Second) }

// A sampler measures the nodes, and writes samples.tsv. Its methods are safe for concurrent use.
type sampler struct {
	cluster *cluster
	began   time.Time
	tsv     *os.File // stays open until the process exits

	mu     sync.Mutex
	byNode map[int32][]sample
	// The clock ticks of the machine's processors at the last call of describe.
	idleTicks, allTicks int64
}

func newSampler(c *cluster, dir string, began time.Time) (s *sampler, err error) {
	s = &sampler{cluster: c, began: began, byNode: map[int32][]sample{}}
	s.idleTicks, s.allTicks = processorTicks()
	if s.tsv, err = os.Create(filepath.Join(dir, "samples.tsv")); err == nil {
		_, err = fmt.Fprintln(s.tsv, sampleHeader)
	}
	return s, err
}

// take adds a sample of each node that answers.
func (s *sampler) take(ctx context.Context) error {
	return rig.Together(s.cluster.nodes, func(n *node) error {
		x, err := n.measure(ctx)
		if err != nil {
			return nil // that is normal during a fault, and judge demands enough samples
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.byNode[n.id] = append(s.byNode[n.id], x)
		_, err = fmt.Fprintf(s.tsv, "%.0f\t%d\t%.0f\t%d\t%d\t%d\t%d\t%d\t%d\t%d\n", x.at.Sub(s.began).Seconds(), n.id, x.uptime().Seconds(),
			x.rssBytes, x.heapGoalBytes, x.goroutines, x.files, x.maps, x.diskBytes, x.entries)
		return err
	})
}

func (n *node) measure(ctx context.Context) (s sample, _ error) {
	err := n.withProcess(func(int) (err error) {
		s.at, s.started = time.Now(), n.started
		s.rssBytes, s.files, s.maps, err = n.process.Resources()
		return err
	})
	if err != nil || s.rssBytes == 0 {
		return s, errors.Join(fmt.Errorf("node %d is down", n.id), err)
	}
	ctx, cancel := context.WithTimeout(ctx, shortRequestTimeout)
	defer cancel()
	host, _, _ := strings.Cut(n.addr, ":")
	const goroutines, heapGoal, corrupt = "go_goroutines", "go_memstats_next_gc_bytes", "millrace_log_corrupt_ranges_total"
	m, err := rig.Metrics(ctx, fmt.Sprint(host, ":", httpPort), goroutines, heapGoal, corrupt)
	s.goroutines, s.heapGoalBytes, s.corruptRanges = int64(m[goroutines]), int64(m[heapGoal]), int64(m[corrupt])
	s.diskBytes, s.entries = diskUse(n.disks[0].logDir())
	return s, err
}

// diskUse returns the allocated bytes and the number of entries below dir. It leaves out those that are deleted meanwhile.
func diskUse(dir string) (bytes, entries int64) {
	_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
		var stat syscall.Stat_t
		if syscall.Lstat(path, &stat) == nil {
			bytes, entries = bytes+stat.Blocks*512, entries+1
		}
		return nil
	})
	return bytes, entries
}

// processorTicks returns the machine's idle time and its whole time so far.
func processorTicks() (idle, all int64) {
	text, _ := os.ReadFile("/proc/stat") // the figures are only printed
	var user, nice, system, waiting, interrupts, softInterrupts, stolen int64
	_, _ = fmt.Sscanf(string(text), "cpu %d %d %d %d %d %d %d %d", &user, &nice, &system, &idle, &waiting, &interrupts, &softInterrupts, &stolen)
	return idle + waiting, user + nice + system + idle + waiting + interrupts + softInterrupts + stolen
}

// describe returns the latest samples, the tester's memory, and how idle the machine has been since the last call.
func (s *sampler) describe() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var up, rss, goroutines, files, disk []any
	for _, n := range s.cluster.nodes {
		if all := s.byNode[n.id]; len(all) > 0 {
			x := all[len(all)-1]
			up, rss, goroutines = append(up, x.uptime()), append(rss, x.rssBytes>>20), append(goroutines, x.goroutines)
			files, disk = append(files, x.files), append(disk, x.diskBytes>>20)
		}
	}
	idle, all := processorTicks()
	idlePercent := 100 * (idle - s.idleTicks) / max(all-s.allTicks, 1)
	s.idleTicks, s.allTicks = idle, all
	own := []metrics.Sample{{Name: "/memory/classes/total:bytes"}}
	metrics.Read(own)
	return fmt.Sprintf("up %v, resident %v MiB, goroutines %v, files %v, disk %v MiB; tester %d MiB, CPU %d%% idle",
		up, rss, goroutines, files, disk, own[0].Value.Uint64()>>20, idlePercent)
}

// judge prints the percentiles of the samples since a time, and returns an error if a figure has grown or a node was restarted.
func (s *sampler) judge(since time.Time, out io.Writer) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, n := range s.cluster.nodes {
		samples := slices.DeleteFunc(slices.Clone(s.byNode[n.id]), func(x sample) bool { return x.at.Before(since) })
		if len(samples) == 0 || !samples[0].started.Equal(samples[len(samples)-1].started) {
			err = errors.Join(err, fmt.Errorf("node %d has no samples after the rolling restart, or has started again", n.id))
			continue
		}
		judged := flat.Warm(samples)
		first, last := judged[0], judged[len(judged)-1]
		fmt.Fprintf(out, "node %d, up for %v: %d samples from %v to %v of the run\n", n.id, last.uptime(), len(judged),
			first.at.Sub(s.began).Round(time.Second), last.at.Sub(s.began).Round(time.Second))
		if last.corruptRanges > 0 { // no fault has damaged a file since the restart
			err = errors.Join(err, fmt.Errorf("node %d has found %d corrupt ranges", n.id, last.corruptRanges))
		}
		for _, f := range figures {
			early, late, grown := f.Check(f.Values(samples))
			fmt.Fprintf(out, "  %-24s p%d of the first third %10d, of the last %10d, limit %10d\n",
				f.Name, f.Percentile, early, late, f.Most(early))
			if grown != nil {
				err = errors.Join(err, fmt.Errorf("node %d: %w", n.id, grown))
			}
		}
	}
	return err
}

// saveProfiles keeps what explains a leak: the heap and goroutine profiles, and the sizes of the files.
func (s *sampler) saveProfiles(ctx context.Context) error {
	return forEach(s.cluster.nodes, func(n *node) error {
		command := append(s.cluster.network.commandPrefix(n.id), s.cluster.program, "profile", "--no-perf", "--duration", "1s",
			"--http", fmt.Sprint("127.0.0.1:", httpPort), "--output", n.base+"-profile.tar.gz")
		if output, err := exec.CommandContext(ctx, command[0], command[1:]...).CombinedOutput(); err != nil {
			return fmt.Errorf("profile node %d: %w: %s", n.id, err, output)
		}
		sizes, _ := exec.CommandContext(ctx, "du", "-ak", n.disks[0].logDir()).Output() // it fails if a file is deleted meanwhile
		return os.WriteFile(n.base+"-files.txt", sizes, 0o644)
	})
}
