package rig

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// NewMemoryCgroup creates a cgroup with a memory limit below that of this process. It returns the cgroup's directory,
// which the caller removes, or "" if that is not allowed.
func NewMemoryCgroup(name string, limitBytes int64) string {
	groups, _ := os.ReadFile("/proc/self/cgroup")
	for line := range strings.Lines(string(groups)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3) // ID:CONTROLLERS:PATH
		if len(fields) != 3 || fields[1] != "" && fields[1] != "memory" {
			continue
		}
		dir, file := filepath.Join("/sys/fs/cgroup", fields[1], fields[2], name), "memory.limit_in_bytes"
		if fields[1] == "" {
			file = "memory.max"
		}
		if os.Mkdir(dir, 0o755) != nil {
			continue
		}
		_, missing := os.Stat(filepath.Join(dir, file))
		if missing == nil && os.WriteFile(filepath.Join(dir, file), []byte(strconv.FormatInt(limitBytes, 10)), 0) == nil {
			return dir
		}
		_ = os.Remove(dir)
	}
	return ""
}
