package memory

import (
	"math"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestTheLimitOfTheCgroupIsFound(t *testing.T) {
	for _, c := range []struct {
		name, groups string
		files        map[string]string
		want         int64
	}{
		{"none", "", nil, math.MaxInt64},
		{"a unit", "0::/system.slice/millrace.service", map[string]string{
			"system.slice/millrace.service/memory.max": "536870912", "system.slice/millrace.service/memory.high": "max",
		}, 512 << 20},
		{"its slice has less", "0::/system.slice/millrace.service", map[string]string{
			"system.slice/millrace.service/memory.max": "max", "system.slice/memory.max": "268435456",
		}, 256 << 20},
		{"a container", "0::/", map[string]string{"memory.max": "268435456"}, 256 << 20},
		{"version 1", "5:cpu:/a\n4:memory:/a/b\n0::/", map[string]string{
			"memory/a/b/memory.limit_in_bytes": "268435456", "memory/memory.limit_in_bytes": "9223372036854771712",
		}, 256 << 20},
		{"version 1, a container that is told the host's path", "4:memory:/docker/0123", map[string]string{
			"memory/memory.limit_in_bytes": "268435456",
		}, 256 << 20},
	} {
		root := t.TempDir()
		files := map[string]string{"proc/self/cgroup": c.groups}
		for name, text := range c.files {
			files["sys/fs/cgroup/"+name] = text
		}
		for name, text := range files {
			path := filepath.Join(root, name)
			if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte(text+"\n"), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		got := int64(math.MaxInt64)
		for _, s := range findSystem(root).supplies() {
			got = min(got, s.total)
		}
		if got != c.want {
			t.Errorf("%s: %d, want %d", c.name, got, c.want)
		}
	}
}

func TestThePageCacheOfACgroupCountsAsAvailable(t *testing.T) {
	root := t.TempDir()
	for name, content := range map[string]string{
		"proc/meminfo":     "MemTotal:   100 kB\nMemFree: 1 kB\nMemAvailable:   50 kB\n",
		"proc/self/cgroup": "4:memory:/a\n0::/b\n",
		"sys/fs/cgroup/memory/a/memory.limit_in_bytes": "1000\n",
		"sys/fs/cgroup/memory/a/memory.usage_in_bytes": "900\n",
		"sys/fs/cgroup/memory/a/memory.stat":           "active_file 1\ntotal_inactive_file 20\ntotal_active_file 10\n",
		"sys/fs/cgroup/b/memory.max":                   "2000\n",
		"sys/fs/cgroup/b/memory.high":                  "max\n",
		"sys/fs/cgroup/b/memory.current":               "1500\n",
		"sys/fs/cgroup/b/memory.stat":                  "file 999\ninactive_file 7\nactive_file 3\n",
	} {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want := []supply{{100 << 10, 50 << 10}, {1000, 130}, {2000, 510}}
	if got := findSystem(root).supplies(); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
