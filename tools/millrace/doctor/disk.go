//go:build linux

package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"millrace/broker/base/process"
	"millrace/broker/base/speed"
	"millrace/segment/pagecache"
	"millrace/segment/space"
)

// disk holds the facts about one log dir.
type disk struct {
	mount      mount
	stat       unix.Statfs_t
	readAhead  pagecache.ReadAhead
	writes     writeTest
	writeCache string // as sysfs names it; empty if unknown
}

// mount is a line of /proc/self/mountinfo.
type mount struct {
	point, fileSystem string
	device            string // MAJOR:MINOR
	options           []string
}

func readDisk(ctx context.Context, dir string, measure bool) disk {
	dir = nearestExisting(dir)
	d := disk{readAhead: readAheadOf(dir), writes: testWrites(ctx, dir, measure)}
	d.mount = mountOf(dir, process.ReadFile("/proc/self/mountinfo"))
	_ = unix.Statfs(dir, &d.stat)
	d.writeCache = readWriteCache("/", d.mount.device)
	return d
}

// readWriteCache returns the cache mode of a block device. A partition has that of its parent.
func readWriteCache(root, device string) string {
	dir, err := filepath.EvalSymlinks(filepath.Join(root, "sys/dev/block", device))
	if err != nil {
		return ""
	}
	return cmp.Or(process.ReadFile(dir, "queue/write_cache"), process.ReadFile(dir, "../queue/write_cache"))
}

// nearestExisting returns the real path of an absolute dir, or of its nearest parent that this user can see.
func nearestExisting(dir string) string {
	for ; dir != "/" && dir != "."; dir = filepath.Dir(dir) {
		if resolved, err := filepath.EvalSymlinks(dir); err == nil {
			return resolved
		}
	}
	return dir
}

// readAheadOf returns the read-ahead that matters for dir. Without huge pages in the page cache, none does.
func readAheadOf(dir string) pagecache.ReadAhead {
	if !pagecache.SupportsHugePages() {
		return pagecache.ReadAhead{}
	}
	return pagecache.ReadAheadOf(dir)
}

// mountOf returns the mount that holds dir. proc(5) describes the format of mountinfo.
func mountOf(dir, mountinfo string) (m mount) {
	for line := range strings.Lines(mountinfo) {
		left, right, _ := strings.Cut(line, " - ")
		before, after := strings.Fields(left), strings.Fields(right)
		if len(before) < 6 || len(after) < 3 {
			continue
		}
		point := strings.ReplaceAll(before[4], `\040`, " ")
		if len(point) >= len(m.point) && strings.HasPrefix(dir+"/", strings.TrimSuffix(point, "/")+"/") {
			m = mount{point, after[0], before[2], strings.Split(before[5]+","+after[2], ",")}
		}
	}
	return m
}

func (d disk) check() []Finding {
	findings := []Finding{d.checkFileSystem(), d.mount.check(), d.checkSpace(), checkReadAhead(d.readAhead)}
	if !d.writes.skipped {
		findings = append(findings, d.checkWrites())
	}
	if len(d.writes.flushes) > 0 {
		findings = append(findings, d.checkFlushLatency())
	}
	return findings
}

const useLocalDisk = "# Set log.dirs to a directory on a local disk with ext4 or XFS."

func (d disk) checkFileSystem() Finding {
	const check = "file system"
	m := d.mount
	switch m.fileSystem {
	case "":
		return unknown(check, "/proc/self/mountinfo does not list it")
	case "ext4", "xfs":
		return passed(check, m.fileSystem)
	case "tmpfs", "ramfs":
		return problem(check, m.fileSystem+" keeps data in memory, so a reboot loses every record", useLocalDisk)
	case "overlay":
		return problem(check, "overlay is a container's own layer, so removing the container loses every record", "# Mount a volume at this directory.")
	case "btrfs", "zfs", "bcachefs":
		return warning(check, m.fileSystem+" copies on write, so space cannot be reserved and a full disk can take the log dir offline", useLocalDisk)
	}
	return warning(check, "Millrace is not tested on "+m.fileSystem, useLocalDisk)
}

func (m mount) check() Finding {
	const check = "mount"
	if slices.Contains(m.options, "nobarrier") || slices.Contains(m.options, "barrier=0") {
		return problem(check, m.point+" is mounted without barriers, so a power failure can lose acknowledged records",
			"sudo mount -o remount,barrier "+m.point+"  # and remove the option from /etc/fstab")
	}
	for _, option := range []string{"sync", "dirsync", "wsync", "data=journal"} {
		if slices.Contains(m.options, option) {
			return warning(check, "the option "+option+" slows writes, and Millrace flushes by itself",
				"# Remove the option from /etc/fstab, stop the node, and mount "+m.point+" again.")
		}
	}
	if m.point == "/" {
		return warning(check, "on the root file system, other programs can delay flushes and fill the disk",
			"# Give the log dir a disk of its own; see docs/bare-metal.md.")
	}
	if m.point == "" {
		return unknown(check, "/proc/self/mountinfo does not list it")
	}
	return passed(check, m.point)
}

func (d disk) checkSpace() Finding {
	const check, gigabyte = "free space", 1e9
	s := d.stat
	total, free := space.Usage(&s)
	detail := fmt.Sprintf("%.1f of %.1f GB", float64(free)/gigabyte, float64(total)/gigabyte)
	switch {
	case free < total/10:
		return warning(check, "only "+detail+"; on a full disk, producers are refused",
			"millrace topic alter TOPIC --set retention.bytes=BYTES  # or add a disk to log.dirs")
	case s.Ffree < s.Files/10:
		return warning(check, fmt.Sprintf("only %d of %d inodes; each segment needs several", s.Ffree, s.Files),
			"sudo du --inodes -x -d 2 "+d.mount.point+" | sort -n | tail  # shows where they are used")
	case total == 0:
		return unknown(check, "the file system does not tell its size")
	}
	return passed(check, detail)
}

func checkReadAhead(a pagecache.ReadAhead) Finding {
	const check = "read-ahead"
	switch {
	case a.KiB == 0:
		return passed(check, "does not apply")
	case a.KiB < pagecache.LongReadAheadKiB:
		return passed(check, fmt.Sprintf("%d KiB", a.KiB))
	}
	device := filepath.Base(filepath.Dir(filepath.Dir(a.SettingPath)))
	return mistuned(check, fmt.Sprintf("a read-ahead of %d KiB on %s lets consumers of old data delay producers", a.KiB, device),
		"echo 1024 | sudo tee "+a.SettingPath,
		fmt.Sprintf(`echo 'ACTION=="add|change", KERNEL=="%s", ATTR{queue/read_ahead_kb}="1024"' | sudo tee -a /etc/udev/rules.d/60-read-ahead.rules`, device))
}

func (d disk) checkWrites() Finding {
	const check = "writes"
	w := d.writes
	switch {
	case errors.Is(w.openErr, fs.ErrPermission):
		return warning(check, "not tested, because this user may not write there",
			"sudo -u millrace "+strings.Join(os.Args, " ")+"  # the user who runs the broker")
	case errors.Is(w.openErr, unix.EROFS) || errors.Is(w.openErr, unix.ENOTDIR) || errors.Is(w.openErr, unix.EIO):
		return problem(check, fmt.Sprintf("no user can create a file there: %v", w.openErr),
			"sudo dmesg | tail  # shows errors of the disk", useLocalDisk)
	case w.openErr != nil:
		return warning(check, fmt.Sprintf("not tested: %v", w.openErr), useLocalDisk)
	case w.writeErr != nil:
		return problem(check, fmt.Sprintf("a durable write failed: %v", w.writeErr), "sudo dmesg | tail  # shows errors of the disk", useLocalDisk)
	case w.allocateErr != nil:
		return warning(check, fmt.Sprintf("space cannot be reserved (%v), so a full disk can take the log dir offline", w.allocateErr), useLocalDisk)
	case !w.direct:
		return warning(check, "direct I/O is unavailable, so writes pass through the page cache", useLocalDisk)
	}
	return passed(check, "direct, durable and preallocated")
}

// slowFlush is the median above which a disk behaves like a rotating one. SSDs with power-loss protection take well
// under a millisecond.
const slowFlush = 5 * time.Millisecond

func (d disk) checkFlushLatency() Finding {
	const check = "flush latency"
	times := d.writes.flushes
	median, p99 := speed.Percentiles(times)
	detail := fmt.Sprintf("median %.2f ms, p99 %.2f ms in %d writes of 4 KiB", median.Seconds()*1e3, p99.Seconds()*1e3, len(times))
	limit := slowFlush
	if d.writeCache == "write back" { // some protected SSDs say so too, but they flush quickly
		limit = time.Millisecond
		detail += ", with a volatile write cache"
	}
	if median > limit {
		return warning(check, detail+"; every acknowledgement waits that long",
			"# Use an SSD with power-loss protection, and keep other programs off it.",
			"millrace topic alter TOPIC --set durability=replicated  # on a cluster; read docs/durability.md first")
	}
	return passed(check, detail)
}

// coresPerLogDir is about how many cores one log dir can keep busy, because its writer takes a tenth of the CPU time.
const coresPerLogDir = 8

func checkLogDirCount(dirs int, cores float64) Finding {
	const check = "log dirs"
	detail := fmt.Sprintf("%d for %.3g cores", dirs, cores)
	if advised := int(cores / coresPerLogDir); dirs < advised {
		return warning(check, detail+"; each has one writer, which limits the throughput of small batches",
			fmt.Sprintf("# List %d directories in log.dirs. They may be on the same disk; see docs/sizing.md.", advised))
	}
	return passed(check, detail)
}
