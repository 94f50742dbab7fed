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

// A disk holds one log dir. With an image it is a file system on a loop device. Otherwise it is a plain directory, and
// only its files can be damaged.
type disk struct {
	rig.Disk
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
	d := &disk{Disk: rig.Disk{FileSystem: "ext4", Root: filepath.Join(j.Dir, name)}, bytes: mib << 20}
	if err := os.Mkdir(d.Root, 0o755); err != nil || !j.Disks {
		return d, err
	}
	d.Image = filepath.Join(j.Dir, "images", imagePrefix(j.Dir)+name)
	return d, d.Create(mib)
}

func (d *disk) logDir() string { return filepath.Join(d.Root, "logs") }

// stall freezes the disk for a while.
func (d *disk) stall(ctx context.Context, duration time.Duration) error {
	if err := d.Freeze(); err != nil {
		return err
	}
	_ = rig.Sleep(ctx, duration) // the end of ctx only shortens the stall
	return d.Thaw()
}

func (d *disk) filler() string { return filepath.Join(d.Root, "filler") }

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
	return fmt.Errorf("fill %s: got %v, want ENOSPC", d.Root, err)
}

func (d *disk) free() error { return os.Remove(d.filler()) }

// keep copies the log dir out of a file system that is about to disappear.
func (d *disk) keep() {
	if d.Image != "" {
		_ = exec.Command("cp", "-a", "--sparse=always", d.logDir(), d.Root+".kept").Run() // a failed disk cannot be read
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
