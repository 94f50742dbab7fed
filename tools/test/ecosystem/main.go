package ecosystem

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

	"millrace/tools/test/rig"
)

// An application is one test. install.sh knows it by the same name.
type application struct {
	name string
	run  func(context.Context, *environment) error
}

var applications = []application{
	{"rsyslog", testRsyslog},
	{"streams", testStreams},
	{"debezium", testDebezium},

	{"streams-group", withCluster(testStreamsGroup)},
	{"connect", withCluster(testConnect)},
	{"mirrormaker", withCluster(testMirrorMaker)},
	{"flink", withCluster(testFlink)},
	{"quix", withCluster(testQuix)},
	{"spring", withCluster(testSpring)},
	{"spring-share", withCluster(testSpringShare)},
	{"spark", withCluster(testSpark)},
}

type options struct {
	rig.Run
	source   string // the directory of this program's source
	selected []application
}

// Main runs the suite.
func Main() { rig.Main(parseOptions, run) }

func parseOptions(args []string) (o options, err error) {
	var names []string
	for _, a := range applications {
		names = append(names, a.name)
	}
	o.Run = rig.Run{Name: "ecosystem", Binary: rig.BuiltBinary}
	f := o.Flags()
	only := f.String("only", strings.Join(names, ","), "the applications to run, separated by commas")
	if err := f.Parse(args); err != nil {
		return o, err
	}
	for name := range strings.SplitSeq(*only, ",") {
		i := slices.Index(names, name)
		if i < 0 {
			return o, fmt.Errorf("unknown application %q; choose from %s", name, strings.Join(names, ", "))
		}
		o.selected = append(o.selected, applications[i])
	}
	if o.Binary, err = filepath.Abs(o.Binary); err != nil {
		return o, err
	}
	o.source, err = filepath.Abs("tools/test/ecosystem")
	return o, err
}

func run(ctx context.Context, o options) error {
	var failed []string
	for _, a := range o.selected {
		fmt.Println("===", a.name)
		begin := time.Now()
		if err := a.test(ctx, o); err != nil {
			fmt.Printf("FAIL %s: %v\n", a.name, err)
			failed = append(failed, a.name)
		} else {
			fmt.Printf("ok   %s (%v)\n", a.name, time.Since(begin).Round(time.Second))
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
	if len(failed) > 0 {
		return fmt.Errorf("failed: %s", strings.Join(failed, ", "))
	}
	return nil
}

// test installs the application and runs it in a new environment.
func (a application) test(ctx context.Context, o options) error {
	install := exec.CommandContext(ctx, filepath.Join(o.source, "install.sh"), a.name)
	install.Stderr = os.Stderr
	installed, err := install.Output()
	if err != nil {
		return fmt.Errorf("install: %w", err)
	}
	return o.Part(a.name).InDir(func(dir string) (err error) {
		e := &environment{binary: o.Binary, source: o.source, installed: strings.TrimSpace(string(installed)), dir: dir, begin: time.Now()}
		err = a.run(ctx, e)
		return errors.Join(err, e.close())
	})
}

// withCluster starts three nodes before a test. Tutorials start their own.
func withCluster(test func(context.Context, *environment) error) func(context.Context, *environment) error {
	return func(ctx context.Context, e *environment) (err error) {
		if e.cluster, err = e.startCluster(ctx, "cluster", 3); err != nil {
			return err
		}
		return test(ctx, e)
	}
}
