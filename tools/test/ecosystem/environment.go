package ecosystem

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench/load/launch"
	"millrace/tools/test/rig"
)

// patience bounds each wait. It covers the start of a JVM on a busy machine and the expiry of a group session.
const patience = 4 * time.Minute

// An environment holds the cluster and the processes of one application's test.
type environment struct {
	binary    string // Millrace
	source    string // tools/test/ecosystem, for scripts
	installed string // the application's directory in the cache, with lib, classes or python in it
	dir       string // for data, state and logs
	begin     time.Time

	cluster   *cluster
	processes []*launch.Process // including the brokers
	clients   []*kgo.Client
}

func (e *environment) logf(format string, args ...any) {
	fmt.Printf("%6.1fs %s\n", time.Since(e.begin).Seconds(), fmt.Sprintf(format, args...))
}

// path returns the path of a file in the test's directory.
func (e *environment) path(name string) string { return filepath.Join(e.dir, name) }

// start starts a process whose output goes to NAME.log. Any later wait fails if the process exits by itself.
func (e *environment) start(name string, command ...string) (*launch.Process, error) {
	p := launch.NewProcess(name+" process", e.path(name+".log"), command...)
	if err := p.Start(); err != nil {
		return nil, err
	}
	e.processes = append(e.processes, p)
	return p, nil
}

// java returns the command that runs the installed classes and jars. args are JVM options, the main class and its
// arguments. The options favour a quick start over peak speed.
func (e *environment) java(args ...string) []string {
	return append([]string{
		"java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx1g", "-Djava.io.tmpdir=" + e.dir,
		"-Dorg.slf4j.simpleLogger.showDateTime=true", "-Dorg.slf4j.simpleLogger.dateTimeFormat=HH:mm:ss.SSS",
		"-cp", e.installed + "/classes:" + e.installed + "/lib/*",
	}, args...)
}

// python returns the command that runs a script, given relative to this program's source, with the installed packages.
func (e *environment) python(script string, args ...string) []string {
	return append([]string{e.installed + "/python/bin/python", "-u", "-B", filepath.Join(e.source, script)}, args...)
}

// CheckRunning returns an error if a process has exited although the test did not end it.
func (e *environment) CheckRunning() (err error) {
	for _, p := range e.processes {
		err = errors.Join(err, p.CheckRunning())
	}
	return err
}

// await calls f until it returns nil. It gives up when patience has run out or a process has exited by itself.
func (e *environment) await(ctx context.Context, what string, f func(context.Context) error) error {
	if err := rig.EventuallyWithin(ctx, e, patience, 100*time.Millisecond, f); err != nil {
		return fmt.Errorf("wait for %s: %w", what, err)
	}
	return nil
}

// close ends all clients and processes.
func (e *environment) close() (err error) {
	for _, c := range e.clients {
		c.Close()
	}
	for _, p := range slices.Backward(e.processes) {
		err = errors.Join(err, p.Kill())
	}
	return err
}
