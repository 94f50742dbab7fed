package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"millrace/bench/load/launch"
	"millrace/net/wait"
	"millrace/tools/test/rig"
)

const (
	// clockOffsetVariable names the file from which a node reads how wrong its clock is.
	clockOffsetVariable = "MILLRACE_CLOCK_OFFSET_FILE"
	// mostRemedies bounds how often a node may exit and be started again in one schedule.
	mostRemedies = 6
)

// node is one process with its disks. Its methods are safe for concurrent use.
type node struct {
	cluster *cluster
	id      int32
	addr    string // for clients
	base    string // the path of its files, without an extension
	// disks has the data disk, and then any metadata disk.
	disks []*disk

	// These flags excuse an exit. See remedy.
	damaged, diskFailing, diskFull, draining atomic.Bool
	// processInUse and disksInUse are held by a fault. One that runs late delays the next.
	processInUse, disksInUse sync.Mutex

	mu      sync.Mutex
	process *launch.Process
	started time.Time // of the current process
	// newLogDir is set when the node starts with an empty log dir. It stays set across restarts until the node has been ready.
	newLogDir bool
	// flags are those of `millrace serve`. Advice adds to them.
	flags    []string
	remedies int
	// failure is the first exit that nothing excuses.
	failure error
}

func (n *node) chosenDisks(choice diskChoice) []*disk {
	switch choice {
	case dataDisk:
		return n.disks[:1]
	case metadataDisk:
		return n.disks[1:]
	}
	return n.disks
}

func (n *node) logDirs() (dirs []string) {
	for _, d := range n.disks {
		dirs = append(dirs, d.logDir())
	}
	return dirs
}

// install makes the node run a program from its next start on.
func (n *node) install(program string) error {
	path, err := filepath.Abs(program)
	if err != nil {
		return err
	}
	_ = os.Remove(n.base + ".bin") // there is none at first
	return os.Symlink(path, n.base+".bin")
}

// setClock sets how far the node's clock is from the true time.
func (n *node) setClock(offset time.Duration) error {
	path := n.base + ".clock"
	return errors.Join(os.WriteFile(path+".new", []byte(offset.String()), 0o644), os.Rename(path+".new", path))
}

func (n *node) start() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.startLocked()
}

func (n *node) startLocked() error {
	n.newLogDir = n.isInitializing() || slices.ContainsFunc(n.logDirs(), func(dir string) bool {
		entries, err := os.ReadDir(dir)
		return err == nil && len(entries) == 0
	})
	command := slices.Concat(n.cluster.network.commandPrefix(n.id), []string{"env"}, n.cluster.environment,
		[]string{clockOffsetVariable + "=" + n.base + ".clock", "XDG_STATE_HOME=" + n.base + ".state", n.base + ".bin", "serve"}, n.flags)
	n.process = launch.NewProcess(fmt.Sprint("node ", n.id), n.base+".log", command...)
	n.started = time.Now()
	return errors.Join(n.cluster.network.setRunning(n.id, true), n.process.Start())
}

// awaitReady waits until the node has said that it is ready.
func (n *node) awaitReady(ctx context.Context) error {
	return n.cluster.eventually(ctx, func(context.Context) error {
		n.mu.Lock()
		defer n.mu.Unlock()
		if !n.wasReady() {
			return fmt.Errorf("node %d is not ready", n.id)
		}
		return nil
	})
}

// wasReady reports whether the current process has said that it is ready. mu is held.
func (n *node) wasReady() bool {
	return strings.Contains(n.process.Output(), fmt.Sprintf(", node %d, ready in ", n.id))
}

// isInitializing reports whether the node may still have to create its first files. Only such a node may refuse to start on a full
// disk, because it has neither a reserve nor records to delete. mu is held.
func (n *node) isInitializing() bool { return n.newLogDir && !n.wasReady() }

// hasExited reports whether the process has exited although the test has not ended it. mu is held.
func (n *node) hasExited() bool {
	return n.process != nil && n.process.PID() != 0 && wait.IsClosed(n.process.Ended())
}

// supervise starts a process that has exited by itself again, after the remedy. It returns an error if there is none.
func (n *node) supervise() error {
	if !n.mu.TryLock() {
		return nil // a stop can take long, and judges the exit itself
	}
	defer n.mu.Unlock()
	awaitsSpace := n.diskFull.Load() && n.isInitializing()
	if n.hasExited() && !awaitsSpace {
		n.failure = cmp.Or(n.failure, n.reap(), n.remedy())
		if n.failure == nil && !n.diskFailing.Load() {
			n.failure = n.startLocked()
		}
	}
	return n.failure
}

// reap kills the process if it still runs. mu is held.
func (n *node) reap() error {
	if n.process == nil {
		return nil
	}
	return errors.Join(n.process.Kill(), n.cluster.network.setRunning(n.id, false))
}

// remedy does what an operator does after the process has exited by itself. It returns an error for a crash, for an exit
// without advice, and for advice to a node whose files the test has not damaged. mu is held.
func (n *node) remedy() error {
	output := n.process.Output()
	if crash := markedLine(output, crashMarks); crash != "" {
		return fmt.Errorf("node %d has crashed: %s", n.id, crash)
	}
	// A node that is started again while its drain goes on can be removed before it is ready.
	left := strings.Contains(output, "was drained and has left the cluster; shutting down") || strings.Contains(output, "this broker was unregistered")
	if n.draining.Load() && left {
		n.cluster.timeline.Printf("node %d has left the cluster after its drain", n.id)
		return nil
	}
	message := lastWords(output)
	n.cluster.timeline.Printf("node %d has exited: %s", n.id, message)
	a, advised := parseAdvice(message, n.logDirs())
	n.remedies++
	switch {
	case n.remedies > mostRemedies:
		return fmt.Errorf("node %d exits again and again: %s", n.id, message)
	case n.diskFailing.Load() && message != "":
		return nil
	case n.isInitializing() && strings.Contains(message, unix.ENOSPC.Error()):
		return nil
	case !n.damaged.Load():
		return fmt.Errorf("node %d has exited although its files are intact: %s", n.id, message)
	case advised:
		// A node whose log dir is emptied cannot vote until the cluster admits it again, so it counts as down.
		n.cluster.monitor.addUntilInSync(effect{sick: []int32{n.id}, down: len(a.empty) > 0})
		return n.follow(a)
	case strings.Contains(message, "offline"): // a log dir has lost a file; OPERATIONS.md says to start the node again
		return nil
	}
	return fmt.Errorf("node %d has exited without advice: %s", n.id, message)
}

// follow does what the node has asked for. mu is held.
func (n *node) follow(a advice) (err error) {
	n.cluster.timeline.Printf("node %d: following the advice %+v", n.id, a)
	for _, d := range n.disks {
		if slices.Contains(a.empty, d.logDir()) {
			err = errors.Join(err, d.wipe())
		}
		for _, path := range a.remove {
			if !filepath.IsAbs(path) {
				path = filepath.Join(d.logDir(), path)
			}
			if strings.HasPrefix(path, d.logDir()+"/") {
				err = errors.Join(err, os.RemoveAll(path))
			}
		}
	}
	if a.join {
		other := without(n.cluster.topology.brokers(), n.id)[0]
		n.flags = append(n.flags, "--join", cmp.Or(a.joinAddress, n.cluster.node(other).addr))
	}
	if a.setNodeID {
		n.flags = append(n.flags, "--set", "node.id="+cmp.Or(a.nodeID, fmt.Sprint(n.id)))
	}
	return err
}

// forgetDamage is for a node that is in sync again, and has no latent damage.
func (n *node) forgetDamage() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.remedies = 0
	n.damaged.Store(false)
}

// kill sends SIGKILL, and waits for the exit.
func (n *node) kill() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.hasExited() {
		return cmp.Or(n.reap(), n.remedy())
	}
	return n.reap()
}

// discard is like kill, but does not judge an earlier exit.
func (n *node) discard() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.reap()
}

// stop sends SIGTERM, and waits for the exit.
func (n *node) stop(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, rig.Patience)
	defer cancel()
	n.mu.Lock()
	defer n.mu.Unlock()
	wasFull := n.diskFull.Load()
	stopErr := n.process.Stop(ctx)
	if err := n.reap(); err != nil || stopErr == nil {
		return err
	}
	switch {
	case ctx.Err() != nil:
		return stopErr
	case strings.Contains(stopErr.Error(), "signal: terminated"): // the process had only just started
		return nil
	case wasFull || n.diskFull.Load(): // the next start recovers as it does after a crash
		return nil
	}
	return n.remedy()
}

// withProcess calls f with the process ID, unless the node is down.
func (n *node) withProcess(f func(pid int) error) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.process == nil || n.process.PID() == 0 || n.hasExited() {
		return nil
	}
	if err := f(n.process.PID()); err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("node %d: %w", n.id, err)
	}
	return nil
}

func (n *node) signal(s syscall.Signal) error {
	return n.withProcess(func(pid int) error { return syscall.Kill(pid, s) })
}

// limitDescriptors sets the soft limit of the process, or raises it to the hard limit. Descriptors that are open stay so.
func (n *node) limitDescriptors(limit uint64) error {
	return n.withProcess(func(pid int) error {
		var limits unix.Rlimit
		if err := unix.Prlimit(pid, unix.RLIMIT_NOFILE, nil, &limits); err != nil {
			return err
		}
		limits.Cur = min(limit, limits.Max)
		return unix.Prlimit(pid, unix.RLIMIT_NOFILE, &limits, nil)
	})
}

func (n *node) openDescriptors() (count int, err error) {
	err = n.withProcess(func(pid int) error {
		open, _ := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid)) // the process may just have exited
		count = len(open)
		return nil
	})
	return count, err
}

// checkLog returns an error if the node has ever logged something that must not happen.
func (n *node) checkLog() error {
	all, _ := os.ReadFile(n.base + ".log") // a node that has not started has none
	if line := markedLine(string(all), forbiddenMarks); line != "" {
		return fmt.Errorf("%w: node %d has logged %s", rig.ErrAnomaly, n.id, line)
	}
	return nil
}
