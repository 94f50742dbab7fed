package memory

import (
	"math"
	"os"
	"path"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Limit returns the number of bytes that the process may use: the smallest of the machine's memory, the limits of the
// process's cgroup and its ancestors, and GOMEMLIMIT.
func Limit() int64 {
	limit := debug.SetMemoryLimit(-1)
	var machine unix.Sysinfo_t // also works where /proc/meminfo is hidden
	if unix.Sysinfo(&machine) == nil {
		limit = min(limit, int64(machine.Totalram)*int64(machine.Unit))
	}
	for _, s := range findSystem("/").supplies() {
		limit = min(limit, s.total)
	}
	return limit
}

// supply is the memory of the machine or of a cgroup, in bytes.
type supply struct {
	total     int64
	available int64 // free, or in the page cache
}

// system names the files that describe the memory of the process's machine and cgroups.
type system struct {
	meminfo string
	cgroups []cgroup
}

// cgroup is one limit of a memory cgroup.
type cgroup struct {
	dir                     string
	limitFile, usageFile    string
	hierarchicalStatsPrefix string
}

// findSystem finds the process's cgroups (v1 and v2) and their ancestors. root is the root of the file system, which
// tests replace.
func findSystem(root string) system {
	s := system{meminfo: filepath.Join(root, "proc/meminfo")}
	for line := range strings.Lines(readFile(root, "proc/self/cgroup")) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3) // ID:CONTROLLERS:PATH
		if len(fields) != 3 || fields[1] != "" && fields[1] != "memory" {
			continue
		}
		mounts := []string{"sys/fs/cgroup", "sys/fs/cgroup/unified"}
		limits := []cgroup{{limitFile: "memory.max", usageFile: "memory.current"}, {limitFile: "memory.high", usageFile: "memory.current"}}
		if fields[1] != "" {
			mounts = []string{"sys/fs/cgroup/memory"}
			limits = []cgroup{{limitFile: "memory.limit_in_bytes", usageFile: "memory.usage_in_bytes", hierarchicalStatsPrefix: "total_"}}
		}
		// Walk up to the root. In a container the path may be the host's, while the container's own cgroup is mounted
		// as the root.
		for group := path.Join("/", fields[2]); ; group = path.Dir(group) {
			for _, mount := range mounts {
				for _, c := range limits {
					if c.dir = filepath.Join(root, mount, group); readFile(c.dir, c.limitFile) != "" {
						s.cgroups = append(s.cgroups, c)
					}
				}
			}
			if group == "/" {
				break
			}
		}
	}
	return s
}

// noLimit is below the value by which cgroup v1 says that there is no limit.
const noLimit = math.MaxInt64 / 2

// supplies reads the current state of the machine, and of each cgroup that has a limit.
func (s system) supplies() (all []supply) {
	meminfo := readFile(s.meminfo)
	if total := statValue(meminfo, "MemTotal:"); total > 0 {
		all = append(all, supply{total << 10, statValue(meminfo, "MemAvailable:") << 10})
	}
	for _, c := range s.cgroups {
		limit, err := strconv.ParseInt(readFile(c.dir, c.limitFile), 10, 64)
		if err == nil && limit > 0 && limit < noLimit { // not "max"
			all = append(all, supply{limit, c.available(limit)})
		}
	}
	return all
}

// available returns 0 if the usage cannot be read.
func (c cgroup) available(limit int64) int64 {
	usage, err := strconv.ParseInt(readFile(c.dir, c.usageFile), 10, 64)
	if err != nil {
		return 0
	}
	stat := readFile(c.dir, "memory.stat")
	return limit - usage + statValue(stat, c.hierarchicalStatsPrefix+"active_file") + statValue(stat, c.hierarchicalStatsPrefix+"inactive_file")
}

// readFile returns "" if the file cannot be read.
func readFile(elements ...string) string {
	b, _ := os.ReadFile(filepath.Join(elements...))
	return strings.TrimSpace(string(b))
}

// statValue returns the number on the line that begins with name, or 0.
func statValue(text, name string) int64 {
	for line := range strings.Lines(text) {
		if rest, ok := strings.CutPrefix(line, name+" "); ok {
			number, _, _ := strings.Cut(strings.TrimSpace(rest), " ")
			n, _ := strconv.ParseInt(number, 10, 64)
			return n
		}
	}
	return 0
}
