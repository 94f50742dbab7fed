package rig

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/unix"
)

// insideEnv is set when the program already runs in its own namespace.
const insideEnv = "RIG_PRIVATE_MOUNTS"

// EnterMountNamespace runs the program again in a private mount namespace, whose mounts disappear however the program exits.
// Without permission for that, it also creates a user namespace. It returns nil in the child. The parent exits with the child's status.
func EnterMountNamespace(ctx context.Context) error {
	if os.Getenv(insideEnv) != "" {
		return os.NewSyscallError("make mounts private", unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""))
	}
	err := runAgain(ctx, syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNS})
	if errors.Is(err, unix.EPERM) {
		err = runAgain(ctx, syscall.SysProcAttr{
			Cloneflags:  syscall.CLONE_NEWNS | syscall.CLONE_NEWUSER,
			UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
			GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
		})
	}
	if err == nil {
		os.Exit(0)
	}
	if ended, ok := errors.AsType[*exec.ExitError](err); ok {
		os.Exit(max(ended.ExitCode(), 1))
	}
	return fmt.Errorf("create a mount namespace (see sysctl user.max_user_namespaces, kernel.apparmor_restrict_unprivileged_userns): %w", err)
}

func runAgain(ctx context.Context, attr syscall.SysProcAttr) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, self, os.Args[1:]...)
	cmd.Env = append(os.Environ(), insideEnv+"=1")
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	attr.Pdeathsig = syscall.SIGKILL
	cmd.SysProcAttr = &attr
	return cmd.Run()
}
