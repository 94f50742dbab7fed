// Package process reads what Linux allows this process: its cgroups and its CPU time. Brokers and clients both use it.
// What cannot be read counts as unlimited. A parameter named root is the root of the file system, which tests replace.
package process

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"
)

// Cgroups returns the directories in which a controller may limit the process: those of its cgroups (v1 and v2) and their ancestors.
// Some may not exist. In a container the path may be the host's, while the container's own cgroup is mounted as the root.
func Cgroups(root, controller string) (dirs []string) {
	for line := range strings.Lines(ReadFile(root, "proc/self/cgroup")) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3) // ID:CONTROLLERS:PATH
		if len(fields) != 3 || fields[1] != "" && !slices.Contains(strings.Split(fields[1], ","), controller) {
			continue
		}
		mounts := []string{"", "unified"}
		if fields[1] != "" {
			mounts = []string{controller}
		}
		for group := path.Join("/", fields[2]); ; group = path.Dir(group) {
			for _, mount := range mounts {
				dirs = append(dirs, filepath.Join(root, "sys/fs/cgroup", mount, group))
			}
			if group == "/" {
				break
			}
		}
	}
	return dirs
}

// CPULimit returns the cores that the process may use. GOMAXPROCS cannot tell, because Go rounds a quota up to at least two cores.
func CPULimit(root string) float64 {
	limit := float64(runtime.NumCPU())
	for _, dir := range Cgroups(root, "cpu") {
		var quota, period float64
		text := ReadFile(dir, "cpu.max") + ReadFile(dir, "cpu.cfs_quota_us") + " " + ReadFile(dir, "cpu.cfs_period_us") // v2 or v1
		if _, err := fmt.Sscan(text, &quota, &period); err == nil && quota > 0 {
			limit = min(limit, quota/period)
		}
	}
	return limit
}

// CPUWait returns the total time that the living threads have been ready to run without getting a CPU.
func CPUWait(root string) (sum time.Duration) {
	threads, _ := filepath.Glob(filepath.Join(root, "proc/self/task/*"))
	for _, dir := range threads {
		var ran, waited time.Duration
		_, _ = fmt.Sscan(ReadFile(dir, "schedstat"), &ran, &waited)
		sum += waited
	}
	return sum
}

// ReadFile returns "" if the file cannot be read.
func ReadFile(elements ...string) string {
	b, _ := os.ReadFile(filepath.Join(elements...))
	return strings.TrimSpace(string(b))
}
