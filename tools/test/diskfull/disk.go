package diskfull

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"millrace/net/wait"
)

// insideEnv is set when the program already runs in its own namespace.
const insideEnv = "DISKFULL_INSIDE"

// exitError carries the exit status of the process in the namespace.
type exitError struct{ code int }

func (e *exitError) Error() string { return fmt.Sprintf("exit status %d", e.code) }

// inNamespace re-executes the program in a private mount namespace, whose mounts disappear however the program exits.
// Without permission for that, it also creates a user namespace. It returns nil in the child, and an error with the
// child's exit status in the parent.
func inNamespace() error {
	if os.Getenv(insideEnv) != "" {
		return nil
	}
	err := runInside(syscall.CLONE_NEWNS, nil)
	if errors.Is(err, unix.EPERM) {
		err = runInside(syscall.CLONE_NEWNS|syscall.CLONE_NEWUSER, []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getuid(), Size: 1}})
		if errors.Is(err, unix.EPERM) || errors.Is(err, unix.ENOSPC) {
			err = fmt.Errorf("no permission to mount a tmpfs, even in a user namespace (see sysctl user.max_user_namespaces, kernel.apparmor_restrict_unprivileged_userns): %w", err)
		}
	}
	if err == nil {
		return &exitError{0}
	}
	return err
}

func runInside(flags uintptr, uids []syscall.SysProcIDMap) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.Command(self, os.Args[1:]...)
	cmd.Env = append(os.Environ(), insideEnv+"=1")
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	attr := &syscall.SysProcAttr{Cloneflags: flags, Pdeathsig: syscall.SIGKILL, UidMappings: uids}
	if uids != nil {
		attr.GidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getgid(), Size: 1}}
	}
	cmd.SysProcAttr = attr
	err = cmd.Run()
	if ended, ok := errors.AsType[*exec.ExitError](err); ok {
		return &exitError{max(ended.ExitCode(), 1)}
	}
	return err
}

// mount mounts a tmpfs of mb MiB at dir.
func mount(dir string, mb int) error {
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("make mounts private: %w", err)
	}
	if err := unix.Mount("diskfull", dir, "tmpfs", 0, fmt.Sprintf("size=%dm", mb)); err != nil {
		return fmt.Errorf("mount tmpfs at %s: %w", dir, err)
	}
	return nil
}

// unmount unmounts dir, retrying while it is busy: a killed broker's lock file stays open until the kernel has torn
// down its io_uring.
func unmount(dir string) error {
	var err error
	wait.ForTrue(10*time.Second, 10*time.Millisecond, func() bool {
		err = unix.Unmount(dir, 0)
		return !errors.Is(err, unix.EBUSY)
	})
	if err != nil {
		return fmt.Errorf("unmount %s: %w", dir, err)
	}
	return nil
}

// freeBytes returns the free space on the file system of dir.
func freeBytes(dir string) (int64, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return 0, fmt.Errorf("statfs %s: %w", dir, err)
	}
	return int64(st.Bavail) * st.Bsize, nil
}

// ballast is an unrelated file on the broker's disk.
type ballast struct{ path string }

// topUp grows the file until no block is free. It may be called repeatedly.
func (b *ballast) topUp() error {
	f, err := os.OpenFile(b.path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer f.Close()
	for _, size := range []int{1 << 20, 4096, 1} {
		piece := make([]byte, size)
		for {
			_, err := f.Write(piece)
			if errors.Is(err, unix.ENOSPC) {
				break
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// remove deletes the file if it exists.
func (b *ballast) remove() error { return os.RemoveAll(b.path) }
