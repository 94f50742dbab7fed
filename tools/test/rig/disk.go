package rig

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"time"

	"golang.org/x/sys/unix"
)

// A Disk is a file system of a test's own. Mount it in a private mount namespace, so that it never outlives the test.
type Disk struct {
	FileSystem string // tmpfs, ext4 or xfs; the last two need root
	Root       string // the mount point
	Image      string // the file behind the loop device; tmpfs has none
}

// Create makes and mounts an empty file system. XFS gets at least 300 MiB, because mkfs.xfs refuses less.
func (d *Disk) Create(mib int64) error {
	err := os.MkdirAll(d.Root, 0o755)
	if err != nil {
		return err
	}
	switch d.FileSystem {
	case "tmpfs":
		return os.NewSyscallError("mount tmpfs", unix.Mount("tmpfs", d.Root, "tmpfs", 0, fmt.Sprintf("size=%dm", mib)))
	case "ext4":
		// Without -T, a small disk would get blocks of 1 KiB.
		err = runQuietly("mkfs.ext4", "-q", "-T", "default", "-m", "0", "-E", "lazy_journal_init=1", d.Image, fmt.Sprint(mib, "M"))
	case "xfs":
		err = runQuietly("mkfs.xfs", "-q", "-d", fmt.Sprintf("file,name=%s,size=%dm", d.Image, max(mib, 300)))
	default:
		err = fmt.Errorf("unknown file system %q", d.FileSystem)
	}
	if err != nil {
		return err
	}
	return d.mount()
}

func (d *Disk) mount() error {
	options := "loop,noatime"
	if d.FileSystem == "ext4" {
		options += ",noinit_itable" // keeps the image sparse
	}
	return runQuietly("mount", "-o", options, d.Image, d.Root)
}

// Freeze makes every write wait until Thaw.
func (d *Disk) Freeze() error { return d.ioctl("FIFREEZE", 0xc0045877, 0) }

// Thaw ends Freeze.
func (d *Disk) Thaw() error { return d.ioctl("FITHAW", 0xc0045878, 0) }

// Fail makes every operation fail until Remount. As in a power failure, the page cache and the unwritten part of the file system's
// journal are lost. Writes that have reached the device survive, even without a flush.
func (d *Disk) Fail() error {
	const noLogFlush = 2
	return d.ioctl("FS_IOC_SHUTDOWN", 0x8004587d, noLogFlush)
}

func (d *Disk) ioctl(name string, request uint, arg int) error {
	root, err := os.Open(d.Root)
	if err != nil {
		return err
	}
	defer root.Close()
	return os.NewSyscallError(name+" "+d.Root, unix.IoctlSetPointerInt(int(root.Fd()), request, arg))
}

// Unmount waits while the disk is busy: the files of a killed process stay open until the kernel has torn down its io_uring.
func (d *Disk) Unmount(ctx context.Context) error {
	return os.NewSyscallError("unmount "+d.Root, retryBriefly(ctx, func() error { return unix.Unmount(d.Root, 0) }))
}

// Remount repairs a disk that has failed. Its broker must be down.
func (d *Disk) Remount(ctx context.Context) error {
	if err := d.Unmount(ctx); err != nil {
		return err
	}
	return retryBriefly(ctx, d.mount) // the old loop device is detached in the background
}

func retryBriefly(ctx context.Context, f func() error) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	return Retry(ctx, 20*time.Millisecond, f)
}

func runQuietly(program string, args ...string) error {
	if out, err := exec.Command(program, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", program, err, out)
	}
	return nil
}
