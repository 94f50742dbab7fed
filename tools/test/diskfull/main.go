package diskfull

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"

	"millrace/tools/test/rig"
)

// options holds the command-line flags.
type options struct {
	rig.BrokerRun
	rounds int
	disk   string
	mb     int
}

func parseOptions(args []string) (*options, error) {
	o := options{BrokerRun: rig.BrokerRun{Run: rig.Run{Name: "diskfull", Binary: rig.BuiltBinary, Seed: rand.Uint64()}}}
	f := o.Flags()
	f.IntVar(&o.rounds, "rounds", 20, "number of times to fill the disk; 20 covers every combination of restart and way to free space")
	f.StringVar(&o.disk, "disk", "", "empty directory on a small file system to fill instead of a private tmpfs")
	f.IntVar(&o.mb, "mb", 64, "size of the disk, MiB")
	if err := f.Parse(args); err != nil {
		return nil, err
	}
	if o.rounds < 1 || o.mb < 32 {
		return nil, errors.New("--rounds must be at least 1 and --mb at least 32")
	}
	return &o, rig.FindPorts(&o.Listen, &o.HTTP)
}

// Main runs the suite in a private mount namespace.
func Main() {
	if err := inNamespace(); err != nil {
		if exit, ok := errors.AsType[*exitError](err); ok {
			os.Exit(exit.code)
		}
		fmt.Fprintln(os.Stderr, "diskfull:", err)
		os.Exit(1)
	}
	rig.Main(parseOptions, func(ctx context.Context, o *options) error {
		return o.InDir(func(dir string) error { return run(ctx, o, dir) })
	})
}

// run mounts the disk, runs the rounds and returns all failures.
func run(ctx context.Context, o *options, dir string) error {
	disk := o.disk
	if disk == "" {
		disk = filepath.Join(dir, "disk")
		if err := os.MkdirAll(disk, 0o755); err != nil {
			return err
		}
		if err := mount(disk, o.mb); err != nil {
			return err
		}
	}
	free, err := freeBytes(disk)
	if err != nil {
		return err
	}
	fmt.Printf("seed %d, %d MB free at %s, output of the broker in %s\n", o.Seed, free>>20, disk, dir)
	r, err := newRounds(o, dir, disk)
	if err == nil {
		err = r.run(ctx)
		for _, v := range r.found.List() {
			err = errors.Join(err, errors.New(v.String()))
		}
	}
	if err != nil {
		return err
	}
	r.report()
	if o.disk == "" {
		return unmount(disk)
	}
	return nil
}
