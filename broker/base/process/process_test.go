package process

import (
	"os"
	"runtime"
	"testing"
	"testing/fstest"
)

func rootWith(t *testing.T, namesAndTexts ...string) string {
	root, files := t.TempDir(), fstest.MapFS{}
	for i := 0; i < len(namesAndTexts); i += 2 {
		files[namesAndTexts[i]] = &fstest.MapFile{Data: []byte(namesAndTexts[i+1] + "\n")}
	}
	if err := os.CopyFS(root, files); err != nil {
		t.Fatal(err)
	}
	return root
}

func TestTheLeastCPUQuotaIsTheLimit(t *testing.T) {
	const groups, v2, v1 = "proc/self/cgroup", "sys/fs/cgroup/", "sys/fs/cgroup/cpu/"
	for want, files := range map[float64][]string{
		0.5:  {groups, "0::/a/b", v2 + "a/b/cpu.max", "max 100000", v2 + "a/cpu.max", "50000 100000", v2 + "cpu.max", "9000 10000"},
		0.25: {groups, "3:cpu,cpuacct:/docker/1", v1 + "cpu.cfs_quota_us", "25000", v1 + "cpu.cfs_period_us", "100000"},

		float64(runtime.NumCPU()): {groups, "3:cpu:/", v1 + "cpu.cfs_quota_us", "-1", v1 + "cpu.cfs_period_us", "100000"},
	} {
		if got := CPULimit(rootWith(t, files...)); got != want {
			t.Errorf("%q: the limit is %v, want %v", files, got, want)
		}
	}
}

func TestTheWaitsOfAllThreadsAreAdded(t *testing.T) {
	if got := CPUWait(rootWith(t, "proc/self/task/1/schedstat", "900 20 1", "proc/self/task/2/schedstat", "900 3 1")); got != 23 {
		t.Errorf("the wait is %v", got)
	}
}
