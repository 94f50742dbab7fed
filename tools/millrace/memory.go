package main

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

// memoryLimit returns the number of bytes that the process may use: the smallest of the machine's memory, the limits of
// the process's cgroup and its ancestors, and GOMEMLIMIT.
func memoryLimit() int64 {
	limit := debug.SetMemoryLimit(-1)
	var s unix.Sysinfo_t
	if unix.Sysinfo(&s) == nil {
		limit = min(limit, int64(s.Totalram)*int64(s.Unit))
	}
	return min(limit, cgroupLimit("/"))
}

// cgroupLimit returns the smallest memory limit of the process's cgroups (v1 and v2), or MaxInt64 if there is none.
// root is the root of the file system, which tests replace.
func cgroupLimit(root string) int64 {
	limit := int64(math.MaxInt64)
	groups, _ := os.ReadFile(filepath.Join(root, "proc/self/cgroup"))
	for line := range strings.Lines(string(groups)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3) // ID:CONTROLLERS:PATH
		if len(fields) != 3 {
			continue
		}
		mounts, files := []string{"sys/fs/cgroup", "sys/fs/cgroup/unified"}, []string{"memory.max", "memory.high"}
		if fields[1] != "" {
			mounts, files = []string{"sys/fs/cgroup/memory"}, []string{"memory.limit_in_bytes"}
		}
		if fields[1] != "" && fields[1] != "memory" {
			continue
		}
		// Walk up to the root. In a container the path may be the host's, while the container's own cgroup is mounted
		// as the root.
		for group := path.Join("/", fields[2]); ; group = path.Dir(group) {
			for _, mount := range mounts {
				for _, file := range files {
					b, _ := os.ReadFile(filepath.Join(root, mount, group, file))
					if n, err := strconv.ParseInt(strings.TrimSpace(string(b)), 10, 64); err == nil && n > 0 { // not "max"
						limit = min(limit, n)
					}
				}
			}
			if group == "/" {
				break
			}
		}
	}
	return limit
}
