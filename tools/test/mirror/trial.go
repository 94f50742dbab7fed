package mirror

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/bench/load/launch"
	"millrace/broker/feature/mirror/mirrors"
	"millrace/tools/test/rig"
)

const (
	// patience bounds each wait. It covers the start of three JVMs on a busy machine.
	patience = 5 * time.Minute
	// mirrorName is the name that the guide uses.
	mirrorName = "kafka"
)

// trial is one run of a scenario.
type trial struct {
	name, binary, dir string
	begin             time.Time
	kills             int
	source            *kafka
	target            cluster
	applications      []*launch.Process
	printed           strings.Builder // by all commands
}

func (t *trial) start(ctx context.Context) (err error) {
	settings := bothSettings
	if t.source.secureAddr != "" {
		settings = slices.Concat(settings, authorizerSettings)
	}
	t.target.name = "Millrace"
	if t.target.Cluster, err = rig.NewCluster(t.binary, t.dir, nodeCount, settings); err != nil {
		return err
	}
	if err := errors.Join(t.target.connect(), t.source.start(ctx)); err != nil {
		return err
	}
	return t.target.start(ctx)
}

func (t *trial) close() error {
	err := rig.Together(t.applications, (*launch.Process).Kill)
	if t.target.Cluster == nil {
		return err
	}
	return errors.Join(err, t.target.close())
}

// CheckRunning implements rig.Nodes.
func (t *trial) CheckRunning() error {
	err := errors.Join(t.source.CheckRunning(), t.target.CheckRunning())
	for _, p := range t.applications {
		err = errors.Join(err, p.CheckRunning())
	}
	return err
}

func (t *trial) logf(format string, args ...any) {
	fmt.Printf("%6.1fs %s\n", time.Since(t.begin).Seconds(), fmt.Sprintf(format, args...))
}

func (t *trial) path(name string) string { return filepath.Join(t.dir, name) }

// await calls f until it returns nil. It gives up when patience has run out or a process has exited by itself.
func await(ctx context.Context, nodes rig.Nodes, what string, f func(context.Context) error) error {
	if err := rig.EventuallyWithin(ctx, nodes, patience, 250*time.Millisecond, f); err != nil {
		return fmt.Errorf("wait for %s: %w", what, err)
	}
	return nil
}

// steps runs the functions in order, until one fails.
func steps(ctx context.Context, all ...func(context.Context) error) error {
	for _, step := range all {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// shell runs a command line in which millrace is the program under test, connected to the target. It returns the output.
func (t *trial) shell(ctx context.Context, line string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-c", `millrace() { exec "$0" "$@"; }; `+line, t.binary)
	cmd.Env = append(os.Environ(), "MILLRACE_BROKERS="+t.target.Bootstrap(), "MILLRACE_PROFILE=")
	out, err := cmd.CombinedOutput()
	fmt.Fprintf(&t.printed, "$ %s\n%s\n", line, out)
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", line, err, out)
	}
	return string(out), errors.Join(err, os.WriteFile(t.path("commands.log"), []byte(t.printed.String()), 0o644))
}

// command returns a step that runs a command line.
func (t *trial) command(line string) func(context.Context) error {
	return func(ctx context.Context) error {
		t.logf("%s", line)
		_, err := t.shell(ctx, line)
		return err
	}
}

// filters returns the flags that select the scenario's topics and groups.
func (t *trial) filters() string {
	return fmt.Sprintf(" --topics '%[1]s-*' --groups '%[1]s-*'", t.name)
}

func (t *trial) createMirror(ctx context.Context) error {
	return t.command("millrace mirror create " + mirrorName + " --source " + t.source.Bootstrap() + t.filters())(ctx)
}

func (t *trial) status(ctx context.Context) (mirrors.Mirror, error) {
	req := mirrors.StatusCall.Request(mirrorName, mirrors.Query{Detail: mirrors.WithPartitions})
	found, err := mirrors.StatusCall.Read(rig.Ask[*kmsg.DescribeConfigsResponse](ctx, t.target.Running()[0].Addr, req))
	if err != nil {
		return mirrors.Mirror{}, err
	}
	return found[0], nil
}

// troubles describes the mirror's problems, and its partitions that are stopped or failing.
func (t *trial) troubles(ctx context.Context) error {
	m, err := t.status(ctx)
	for _, n := range m.Problems {
		err = errors.Join(err, fmt.Errorf("problem %s: %s", n.Topic, n.Message))
	}
	for _, topic := range m.Topics {
		for _, p := range topic.Partitions {
			if p.Reason != "" {
				err = errors.Join(err, fmt.Errorf("%s-%d is %s: %s", topic.Name, p.Index, p.State, p.Reason))
			}
		}
	}
	return err
}

// awaitMirror is await for something that the mirror does. A failure includes the mirror's troubles.
func (t *trial) awaitMirror(ctx context.Context, what string, f func(context.Context) error) error {
	if err := await(ctx, t, what, f); err != nil {
		ctx, cancel := context.WithTimeout(ctx, rig.Patience)
		defer cancel()
		return errors.Join(err, t.troubles(ctx))
	}
	return nil
}
