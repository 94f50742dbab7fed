package service

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// Sandbox maps the mount points that a service sees to the directories that are mounted there. It is empty outside a service.
type Sandbox map[string]string

// ReadSandbox returns the Sandbox of this process.
func ReadSandbox() Sandbox {
	s := Sandbox{}
	mounts, _ := os.ReadFile("/proc/self/mountinfo")
	for line := range strings.Lines(string(mounts)) {
		if fields := strings.Fields(line); len(fields) > 4 && os.Getenv("NOTIFY_SOCKET") != "" {
			s[fields[4]] = fields[3]
		}
	}
	return s
}

// CheckPaths refuses a path that the unit has replaced with a temporary or an inaccessible directory.
func (s Sandbox) CheckPaths(paths ...string) error {
	for _, path := range paths {
		mount := path
		for s[mount] == "" && mount != filepath.Dir(mount) {
			mount = filepath.Dir(mount)
		}
		switch {
		case strings.Contains(s[mount], "/systemd-private-"):
			return fmt.Errorf("move %s: the unit's PrivateTmp= gives the service an empty %s, and deletes it at every stop", path, mount)
		case strings.Contains(s[mount], "/systemd/inaccessible/"):
			return fmt.Errorf("move %s: the unit's ProtectHome= or InaccessiblePaths= hides %s from the service", path, mount)
		}
	}
	return nil
}

// Explain adds the likely cause to an error that the administrator would not get in a shell. It does no I/O, because event loops log.
func (s Sandbox) Explain(err error) error {
	file, isFile := errors.AsType[*fs.PathError](err)
	call, isCall := errors.AsType[*os.SyscallError](err)
	isBind, isDenied := isCall && call.Syscall == "bind", errors.Is(err, syscall.EACCES)
	switch {
	case isBind && errors.Is(err, syscall.EADDRNOTAVAIL):
		return fmt.Errorf("%w; that is not an address of this machine, so check that the config is meant for this node", err)
	case len(s) == 0:
	case isBind && isDenied:
		return fmt.Errorf("%w; below port 1024, add CAP_NET_BIND_SERVICE to AmbientCapabilities= and CapabilityBoundingSet=", err)
	case isFile && s.CheckPaths(file.Path) != nil:
		return fmt.Errorf("%w; %w", err, s.CheckPaths(file.Path))
	case errors.Is(err, syscall.EROFS):
		return fmt.Errorf("%w; add the directory to the unit's ReadWritePaths=, or if it is there, look for disk errors in dmesg", err)
	case isFile && isDenied && file.Op == "mkdir":
		return fmt.Errorf("%w; check that the disk is mounted, then create the directory and chown it to the service's user", err)
	case isFile && isDenied:
		return fmt.Errorf("%w; give the service's user access to the file and its directories, with chown or chmod", err)
	case isFile && file.Op == "open" && errors.Is(err, fs.ErrNotExist) && filepath.Dir(file.Path) == ".":
		return fmt.Errorf("%w; put it in the unit's WorkingDirectory=, normally /var/lib/millrace, or mount the disk that belongs there", err)
	case errors.Is(err, syscall.EMFILE):
		return fmt.Errorf("%w; raise the unit's LimitNOFILE=", err)
	}
	return err
}
