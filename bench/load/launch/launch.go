package launch

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"

	"millrace/bench/load/proc"
)

// Script is the path of the script that starts and stops brokers.
const Script = "bench/peers/peers"

// HTTPOffset is the offset of Millrace's HTTP port from its Kafka port.
const HTTPOffset = 5

// Start starts the named broker with no data and the given KEY=VALUE settings, waits until its port is open, and
// returns its PIDs. flags are further arguments for the script. The caller must call Stop even after an error, because
// processes may have started.
func Start(ctx context.Context, name, dir string, port int, sets []string, flags ...string) (pids []int, err error) {
	args := append([]string{"start", name, "--fresh", "--dir", dir, "--port", strconv.Itoa(port)}, flags...)
	for _, s := range sets {
		args = append(args, "--set", s)
	}
	if err := script(ctx, args...); err != nil {
		return nil, err
	}
	return runningPids(name, dir)
}

// StartNode starts a node of a cluster again with its data, waits until it is ready, and returns its PID.
func StartNode(ctx context.Context, name, dir string, node int) (pid int, err error) {
	if err := script(ctx, "start-node", name, dir, strconv.Itoa(node)); err != nil {
		return 0, err
	}
	pids, err := runningPids(name, dir)
	if err != nil {
		return 0, err
	}
	return pids[len(pids)-1], nil
}

// runningPids returns a broker's processes in the order in which they were started.
func runningPids(name, dir string) (pids []int, err error) {
	text, err := os.ReadFile(filepath.Join(dir, "pids"))
	if err != nil {
		return nil, err
	}
	if pids, err = parsePids(string(text), proc.Alive); err != nil {
		return nil, fmt.Errorf("read PIDs of %s: %w", name, err)
	}
	return pids, nil
}

// Stop stops the broker. It takes no context, so that it also works after the run was canceled.
func Stop(name, dir string) error {
	return script(context.Background(), "stop", name, "--dir", dir)
}

// script runs Script and forwards its output.
func script(ctx context.Context, args ...string) error {
	cmd := exec.CommandContext(ctx, Script, args...)
	cmd.Env = append(os.Environ(), "PEERS_HTTP_OFFSET="+strconv.Itoa(HTTPOffset))
	cmd.Stdout, cmd.Stderr = os.Stderr, os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s %s: %w", Script, strings.Join(args, " "), err)
	}
	return nil
}

// parsePids parses "PID STARTTIME" lines and returns the PIDs that are still alive. Some brokers start through a
// launcher that exits.
func parsePids(text string, alive func(int) bool) ([]int, error) {
	var pids []int
	for line := range strings.Lines(text) {
		field, _, _ := strings.Cut(strings.TrimSpace(line), " ")
		pid, err := strconv.Atoi(field)
		if err != nil {
			return nil, err
		}
		if alive(pid) {
			pids = append(pids, pid)
		}
	}
	if len(pids) == 0 {
		return nil, fmt.Errorf("no process in %q is running", text)
	}
	return pids, nil
}
