package memory

import (
	"math"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"millrace/broker/base/process"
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
	for _, dir := range process.Cgroups(root, "memory") {
		for _, c := range []cgroup{
			{dir, "memory.max", "memory.current", ""},
			{dir, "memory.high", "memory.current", ""},
			{dir, "memory.limit_in_bytes", "memory.usage_in_bytes", "total_"}, // v1
		} {
			if process.ReadFile(dir, c.limitFile) != "" {
				s.cgroups = append(s.cgroups, c)
			}
		}
	}
	return s
}

// noLimit is below the value by which cgroup v1 says that there is no limit.
const noLimit = math.MaxInt64 / 2

// supplies reads the current state of the machine, and of each cgroup that has a limit.
func (s system) supplies() (all []supply) {
	meminfo := process.ReadFile(s.meminfo)
	if total := statValue(meminfo, "MemTotal:"); total > 0 {
		all = append(all, supply{total << 10, statValue(meminfo, "MemAvailable:") << 10})
	}
	for _, c := range s.cgroups {
		limit, err := strconv.ParseInt(process.ReadFile(c.dir, c.limitFile), 10, 64)
		if err == nil && limit > 0 && limit < noLimit { // not "max"
			all = append(all, supply{limit, c.available(limit)})
		}
	}
	return all
}

// available returns 0 if the usage cannot be read.
func (c cgroup) available(limit int64) int64 {
	usage, err := strconv.ParseInt(process.ReadFile(c.dir, c.usageFile), 10, 64)
	if err != nil {
		return 0
	}
	stat := process.ReadFile(c.dir, "memory.stat")
	return limit - usage + statValue(stat, c.hierarchicalStatsPrefix+"active_file") + statValue(stat, c.hierarchicalStatsPrefix+"inactive_file")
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
