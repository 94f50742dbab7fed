//go:build long

package doctor

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"millrace/broker/base/process"
	"millrace/broker/feature/tier/tiers"
	"millrace/segment/pagecache"
)

// checkOnly asserts that exactly one finding is a warning or a problem, and that its fix is valid shell that contains want.
func checkOnly(t *testing.T, findings []Finding, severity Severity, want string) {
	t.Helper()
	if Count(findings, Warning)+Count(findings, Problem) != 1 || Count(findings, severity) != 1 {
		t.Fatalf("want one %s, got %+v", severity, findings)
	}
	var fix string
	for _, f := range findings {
		fix += strings.Join(f.Fix, "\n")
	}
	if !strings.Contains(fix, want) {
		t.Errorf("the fix %q lacks %q", fix, want)
	}
	if out, err := exec.Command("sh", "-n", "-c", fix).CombinedOutput(); err != nil {
		t.Errorf("the fix %q is not valid shell: %s", fix, out)
	}
}

func TestEachMachineFaultGetsItsFix(t *testing.T) {
	for fix, h := range map[string]host{
		"nofile 1048576":             {openFiles: 1024},
		"LimitNOFILE=1048576":        {openFiles: 1 << 20, serviceFiles: 4096},
		"vm.max_map_count=1048576":   {sysctls: map[string]int64{"vm.max_map_count": 1000}},
		"net.core.somaxconn=4096":    {sysctls: map[string]int64{"net.core.somaxconn": 128}},
		"vm.swappiness=1":            {swap: true, sysctls: map[string]int64{"vm.swappiness": 60}},
		"vm.overcommit_memory=0":     {sysctls: map[string]int64{"vm.overcommit_memory": 2}},
		"kernel.io_uring_disabled=0": {ringErr: unix.EPERM, sysctls: map[string]int64{"kernel.io_uring_disabled": 2}},
		"seccomp":                    {ringErr: unix.EPERM},
		"echo madvise":               {hugePages: "always"},
		"echo tsc":                   {clockSource: "hpet", clockSources: []string{"hpet", "tsc"}},
		"dmesg":                      {clockSource: "hpet", clockSources: []string{"hpet", "acpi_pm"}},
		"echo performance":           {governors: []string{"performance", "powersave"}},
		"irqbalance":                 {oneCPUCards: []string{"eth0"}},
		"set-ntp true":               {unsynchronized: true},
	} {
		t.Run(fix, func(t *testing.T) { checkOnly(t, h.check(), Warning, fix) })
	}
}

func TestEachDiskFaultGetsItsFix(t *testing.T) {
	for _, c := range []struct {
		fix      string
		severity Severity
		change   func(*disk)
	}{
		{"ext4 or XFS", Problem, func(d *disk) { d.mount.fileSystem = "tmpfs" }},
		{"ext4 or XFS", Warning, func(d *disk) { d.mount.fileSystem = "nfs4" }},
		{"remount,barrier /srv", Problem, func(d *disk) { d.mount.options = []string{"rw", "nobarrier"} }},
		{"ext4 or XFS", Warning, func(d *disk) { d.mount.fileSystem = "f2fs" }},
		{"Remove the option", Warning, func(d *disk) { d.mount.options = []string{"rw", "data=journal"} }},
		{"a disk of its own", Warning, func(d *disk) { d.mount.point = "/" }},
		{"power-loss protection", Warning, func(d *disk) {
			d.writeCache, d.writes.flushes = "write back", []time.Duration{2 * time.Millisecond}
		}},
		{"retention.bytes", Warning, func(d *disk) { d.stat = unix.Statfs_t{Blocks: 100, Bfree: 5, Bavail: 5, Bsize: 4096} }},
		{"--inodes", Warning, func(d *disk) { d.stat = unix.Statfs_t{Files: 100, Ffree: 5} }},
		{`KERNEL=="sdb"`, Warning, func(d *disk) {
			d.readAhead = pagecache.ReadAhead{KiB: 4096, SettingPath: "/sys/block/sdb/queue/read_ahead_kb"}
		}},
		{"sudo -u millrace", Warning, func(d *disk) { d.writes.openErr = unix.EACCES }},
		{"dmesg", Problem, func(d *disk) { d.writes.writeErr = errors.New("input/output error") }},
		{"dmesg", Problem, func(d *disk) { d.writes.openErr = unix.EROFS }},
		{"SSD", Warning, func(d *disk) { d.writes.flushes = []time.Duration{12 * time.Millisecond} }},
	} {
		t.Run(c.fix, func(t *testing.T) {
			d := disk{mount: mount{point: "/srv", fileSystem: "ext4"}, writes: writeTest{direct: true}}
			c.change(&d)
			checkOnly(t, d.check(), c.severity, c.fix)
		})
	}
}

func TestUnknownFactsCauseNoWarning(t *testing.T) {
	if findings := (host{}).check(); Count(findings, Warning)+Count(findings, Problem) > 0 {
		t.Errorf("%+v", findings)
	}
}

func TestACheckThatCouldNotBeMadeDoesNotPass(t *testing.T) {
	h, d := host{clockErr: unix.EPERM}, disk{}
	for _, f := range []Finding{h.checkClockSync(), h.checkMemoryMaps(), h.checkBacklog(), d.checkFileSystem(), d.mount.check(),
		d.checkSpace()} {
		if f.Severity != Unknown {
			t.Errorf("%+v", f)
		}
	}
}

// fakeRoot returns a directory that has the given files.
func fakeRoot(t *testing.T, files map[string]string) string {
	root := t.TempDir()
	for path, content := range files {
		path = filepath.Join(root, path)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

func TestTheGovernorOfEveryCPUIsChecked(t *testing.T) {
	for second, want := range map[string]Severity{"performance\n": OK, "schedutil\n": Warning, "": OK} {
		root := fakeRoot(t, map[string]string{
			"sys/devices/system/cpu/cpufreq/policy0/scaling_governor": "performance\n",
			"sys/devices/system/cpu/cpufreq/policy1/scaling_governor": second,
		})
		if f := readHost(root).checkGovernor(); f.Severity != want {
			t.Errorf("%q: %+v", second, f)
		}
	}
}

func TestInterruptsOnOneCPUMatterOnlyIfTheyCanBeSpread(t *testing.T) {
	for _, c := range []struct {
		state string
		cpus  []string // of each queue
		want  Severity
	}{
		{"up", []string{"0", "0"}, Warning},
		{"up", []string{"0", "1"}, OK},
		{"up", []string{"0-3", "0-3"}, OK},
		{"up", []string{"", ""}, OK},
		{"up", []string{"0"}, OK},
		{"down", []string{"0", "0"}, OK},
	} {
		files := map[string]string{"sys/class/net/eth0/operstate": c.state}
		for i, cpus := range c.cpus {
			files[fmt.Sprintf("sys/class/net/eth0/queues/rx-%d/rps_cpus", i)] = "0"
			files[fmt.Sprintf("sys/class/net/eth0/device/msi_irqs/%d", 40+i)] = "msix"
			files[fmt.Sprintf("proc/irq/%d/effective_affinity_list", 40+i)] = cpus
		}
		if f := readHost(fakeRoot(t, files)).checkInterrupts(); f.Severity != c.want {
			t.Errorf("%+v: %+v", c, f)
		}
	}
}

func TestAPartitionHasTheWriteCacheOfItsDisk(t *testing.T) {
	root := fakeRoot(t, map[string]string{"sys/dev/block/8:0/queue/write_cache": "write back\n", "sys/dev/block/8:0/sda1/partition": "1"})
	if err := os.Symlink("8:0/sda1", filepath.Join(root, "sys/dev/block/8:1")); err != nil {
		t.Fatal(err)
	}
	for device, want := range map[string]string{"8:0": "write back", "8:1": "write back", "0:30": ""} {
		m := mountOf("/srv", "22 1 "+device+" / /srv rw - xfs none rw")
		if got := readWriteCache(root, m.device); got != want {
			t.Errorf("%s: got %q, want %q", device, got, want)
		}
	}
}

func TestThePageOnBareMetalAndDoctorHaveTheSameChecks(t *testing.T) {
	advised := map[string]bool{}
	for _, row := range regexp.MustCompile("(?m)^\\| `(.+?)` ").FindAllStringSubmatch(process.ReadFile("../../../docs/bare-metal.md"), -1) {
		advised[row[1]] = true
	}
	findings := append(host{}.check(), checkLogDirCount(1, 1))
	for _, f := range append(findings, disk{writes: writeTest{flushes: []time.Duration{0}}}.check()...) {
		if !advised[f.Check] {
			t.Errorf("the page lacks the check %q", f.Check)
		}
		delete(advised, f.Check)
	}
	if len(advised) > 0 {
		t.Errorf("doctor does not check %v", advised)
	}
}

func TestFactsComeFromTheKernelsFilesAndTheUnit(t *testing.T) {
	root := fakeRoot(t, map[string]string{
		"proc/swaps":             "Filename Type Size\n/swapfile file 1024\n",
		"proc/sys/vm/swappiness": "60\n",
		hugePagesFile:            "always madvise [never]\n",
		"usr/lib/systemd/system/millrace.service":             "[Service]\nLimitNOFILE=1048576\n",
		"etc/systemd/system/millrace.service.d/override.conf": "[Service]\nLimitNOFILE=1024:4096\n",
	})
	if h := readHost(root); !h.swap || h.sysctls["vm.swappiness"] != 60 || h.hugePages != "never" || h.serviceFiles != 4096 {
		t.Errorf("%+v", h)
	}
}

func TestADirBelongsToTheInnermostMount(t *testing.T) {
	const mountinfo = `22 1 8:1 / / rw,relatime shared:1 - ext4 /dev/sda1 rw
23 22 8:17 / /srv/kafka\040data rw,noatime - xfs /dev/sdb1 rw,attr2
24 22 0:30 / /srv/k rw - tmpfs tmpfs rw
`
	for dir, want := range map[string]string{"/srv/kafka data/a": "xfs", "/srv/k": "tmpfs", "/srv/kafka": "ext4"} {
		if m := mountOf(dir, mountinfo); m.fileSystem != want {
			t.Errorf("%s is on %q, want %q", dir, m.fileSystem, want)
		}
	}
}

func TestFlushLatencyIsMeasuredWithoutLeavingFiles(t *testing.T) {
	dir := t.TempDir()
	var out strings.Builder
	Write(&out, Run(t.Context(), Options{LogDirs: []string{filepath.Join(dir, "not/yet/there")}, Measure: true}))
	if !strings.Contains(out.String(), "flush latency  median") {
		t.Errorf("no measurement in:\n%s", &out)
	}
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}

func TestEachFaultOfTheStoreGetsItsFix(t *testing.T) {
	now := time.Now()
	aged := func(age time.Duration) []tiers.Backup { return []tiers.Backup{{RecoveryMs: now.Add(-age).UnixMilli()}} }
	for name, c := range map[string]struct {
		status   tiers.Status
		severity Severity
		fix      string
	}{
		"refused":      {tiers.Status{Backups: aged(time.Hour), Nodes: []tiers.Node{{ID: 1}, {ID: 2, Problem: "AccessDenied"}}}, Problem, "credentials"},
		"unreadable":   {tiers.Status{Backups: aged(time.Hour), Nodes: []tiers.Node{{Unreadable: 1}}}, Warning, "verify --deep"},
		"other broker": {tiers.Status{Backups: aged(time.Hour), Nodes: []tiers.Node{{ID: 1, Problem: "broker 3: AccessDenied"}}}, Problem, "on broker 3"},
		"cleartext":    {tiers.Status{Backups: aged(time.Hour), Key: "new"}, Warning, "backup delete"},
		"exposed key":  {tiers.Status{Backups: aged(time.Hour), Nodes: []tiers.Node{{KeyFileExposed: true}}}, Warning, "chmod"},
		"removed key": {tiers.Status{Backups: []tiers.Backup{{RecoveryMs: now.UnixMilli(), Key: "old"}}, Key: "new",
			Nodes: []tiers.Node{{Keys: []string{"new", "old"}}, {Keys: []string{"new"}}}}, Warning, "Add that key"},
		"uncopied":  {tiers.Status{Backups: aged(time.Hour), Nodes: []tiers.Node{{Uncopied: "t-0"}}}, Warning, "tier status"},
		"retried":   {tiers.Status{Backups: aged(time.Hour), Pending: &tiers.Progress{Problem: "no leader"}}, Warning, "tier status"},
		"no backup": {tiers.Status{}, Warning, "backup --every"},
		"old":       {tiers.Status{Backups: aged(25 * time.Hour)}, Warning, "backup --every"},
		"held back": {tiers.Status{Backups: aged(25 * time.Hour), IntervalMs: 60_000}, Warning, "txn list"},
		"late":      {tiers.Status{Backups: aged(time.Hour), IntervalMs: 60_000, Late: true}, Problem, "tier status"},
	} {
		c.status.URL = "file:///store"
		t.Run(name, func(t *testing.T) { checkOnly(t, CheckStore(c.status, now), c.severity, c.fix) })
	}
}

func TestManyCoresNeedSeveralLogDirs(t *testing.T) {
	for cores, enough := range map[float64]int{0.5: 1, 8: 1, 32: 4, 96: 12} {
		if f := checkLogDirCount(enough, cores); f.Severity != OK {
			t.Errorf("%+v", f)
		}
		if enough > 1 {
			checkOnly(t, []Finding{checkLogDirCount(enough-1, cores)}, Warning, fmt.Sprintf("List %d directories", enough))
		}
	}
}
