package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"millrace/tools/test/rig"
)

// diskSizes are given to the nodes in turn, in MiB.
var diskSizes = []int64{1024, 640, 1536}

const (
	// The ioctls FIFREEZE, FITHAW and EXT4_IOC_SHUTDOWN, and the flag of the last that discards unwritten data.
	ioctlFreeze    = 0xc0045877
	ioctlThaw      = 0xc0045878
	ioctlShutDown  = 0x8004587d
	withoutFlushes = 2
)

// A disk holds one log dir. With an image it is a file system on a loop device. Otherwise it is a plain directory, and
// only its files can be damaged.
type disk struct {
	root  string
	image string
	bytes int64
}

// disksWork reports whether this process can mount and freeze a file system. It uses dir for the attempt.
func disksWork(dir string) bool {
	return worksInPrivateNamespaces(fmt.Sprintf("mount -t tmpfs tmpfs %[1]s; cd %[1]s; mkfs.ext4 -q probe 8M; mkdir disk; "+
		"mount -o loop probe disk; fsfreeze -f disk; fsfreeze -u disk", dir))
}

// mountImageDir mounts the directory for the images of a job. They are in memory, so that the only slow disk is the one
// that a fault makes slow.
func mountImageDir(jobDir string) error {
	dir := filepath.Join(jobDir, "images")
	return errors.Join(os.Mkdir(dir, 0o755), unix.Mount("tmpfs", dir, "tmpfs", 0, ""))
}

// imagePrefix begins the names of a job's images, and of no others on the machine.
func imagePrefix(jobDir string) string {
	return filepath.Base(filepath.Dir(jobDir)) + "-" + filepath.Base(jobDir) + "-"
}

func newDisk(j job, name string, mib int64) (*disk, error) {
	d := &disk{root: filepath.Join(j.Dir, name), bytes: mib << 20}
	if err := os.Mkdir(d.root, 0o755); err != nil || !j.Disks {
		return d, err
	}
	d.image = filepath.Join(j.Dir, "images", imagePrefix(j.Dir)+name)
	if err := shell(fmt.Sprintf("mkfs.ext4 -q -m 0 -E lazy_journal_init=1 %s %dM", d.image, mib)); err != nil {
		return nil, err
	}
	return d, d.mount()
}

func (d *disk) logDir() string { return filepath.Join(d.root, "logs") }

func (d *disk) mount() error {
	return shell(fmt.Sprintf("mount -o loop,noatime,noinit_itable %s %s", d.image, d.root))
}

func (d *disk) ioctl(name string, request uint, arg int) error {
	root, err := os.Open(d.root)
	if err != nil {
		return err
	}
	defer root.Close()
	if err := unix.IoctlSetPointerInt(int(root.Fd()), request, arg); err != nil {
		return fmt.Errorf("%s %s: %w", name, d.root, err)
	}
	return nil
}

// freeze makes every write wait until thaw.
func (d *disk) freeze() error { return d.ioctl("freeze", ioctlFreeze, 0) }
func (d *disk) thaw() error   { return d.ioctl("thaw", ioctlThaw, 0) }

// stall freezes the disk for a while.
func (d *disk) stall(ctx context.Context, duration time.Duration) error {
	if err := d.freeze(); err != nil {
		return err
	}
	_ = rig.Sleep(ctx, duration) // the end of ctx only shortens the stall
	return d.thaw()
}

// fail makes every operation fail until remount. Data that has not been flushed is lost, as in a power failure.
func (d *disk) fail() error { return d.ioctl("shut down", ioctlShutDown, withoutFlushes) }

// remount repairs a disk that has failed. Its node must be down.
func (d *disk) remount(ctx context.Context) error {
	// The files of a killed process stay open until the kernel has torn down its io_uring.
	if err := retry(ctx, func() error { return unix.Unmount(d.root, 0) }); err != nil {
		return fmt.Errorf("unmount %s: %w", d.root, err)
	}
	return retry(ctx, d.mount) // the old loop device is detached in the background
}

// retry calls f until it succeeds, for a few seconds at most.
func retry(ctx context.Context, f func() error) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	return rig.Retry(ctx, 20*time.Millisecond, f)
}

func (d *disk) filler() string { return filepath.Join(d.root, "filler") }

// fill gives the free blocks to a file outside the log dir, except for the given percentage of the disk.
func (d *disk) fill(leftPercent int64) error {
	f, err := os.OpenFile(d.filler(), os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer f.Close()
	if leftPercent > 0 {
		var fs unix.Statfs_t
		var file unix.Stat_t
		err := errors.Join(unix.Fstatfs(int(f.Fd()), &fs), unix.Fstat(int(f.Fd()), &file))
		if excess := int64(fs.Bavail)*fs.Bsize - d.bytes*leftPercent/100; err == nil && excess > 0 {
			err = unix.Fallocate(int(f.Fd()), 0, file.Size, excess)
		}
		return err
	}
	err = unix.Fallocate(int(f.Fd()), 0, 0, 1<<40) // ext4 keeps the blocks that it has found
	if errors.Is(err, unix.ENOSPC) {
		return nil
	}
	return fmt.Errorf("fill %s: got %v, want ENOSPC", d.root, err)
}

func (d *disk) free() error { return os.Remove(d.filler()) }

// keep copies the log dir out of a file system that is about to disappear.
func (d *disk) keep() {
	if d.image != "" {
		_ = exec.Command("cp", "-a", "--sparse=always", d.logDir(), d.root+".kept").Run() // a failed disk cannot be read
	}
}

// thawAbandonedDisks thaws the disks of a job that has died. A frozen file system outlives its mount namespace, and so
// do its loop device and every process that writes to it.
func thawAbandonedDisks(jobDir string) error {
	backingFiles, err := filepath.Glob("/sys/block/loop*/loop/backing_file")
	for _, file := range backingFiles {
		image, _ := os.ReadFile(file) // the device may have been detached
		if !strings.Contains(string(image), imagePrefix(jobDir)) {
			continue
		}
		device := filepath.Base(filepath.Dir(filepath.Dir(file)))
		thaw := exec.Command("sh", "-c", fmt.Sprintf("mount /dev/%[1]s %[2]s && fsfreeze -u %[2]s", device, jobDir))
		thaw.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
		_ = thaw.Run() // it fails for a disk that is not frozen
	}
	return err
}
