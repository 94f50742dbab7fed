package rig

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"millrace/bench/program"
)

// Main is the main function of the suite that the first argument names. parse gets the other arguments.
func Main[O any](parse func(args []string) (O, error), run func(context.Context, O) error) {
	program.Main(os.Args[1], func(args []string) (O, error) { return parse(args[1:]) }, run)
}

// BuiltBinary is the program that `make build` writes.
const BuiltBinary = "bin/millrace"

// A Run has the options that the suites share, and manages their working directory. A suite sets its defaults, and then
// calls Flags.
type Run struct {
	Name   string
	Binary string
	Dir    string // empty for a new temporary directory
	Seed   uint64 // only a suite that sets a default has --seed
	Keep   bool

	dirGiven bool // by --dir
}

// Flags returns a flag set with --bin, --dir, --seed and --keep.
func (r *Run) Flags() *flag.FlagSet {
	f := flag.NewFlagSet(r.Name, flag.ContinueOnError)
	f.StringVar(&r.Binary, "bin", r.Binary, "the program under test")
	f.BoolVar(&r.Keep, "keep", false, "keep the data and output after a success too")
	f.Func("dir", "`directory` for data and output, which is kept (default: one that is removed after a success)", func(dir string) (err error) {
		r.dirGiven = true
		r.Dir, err = filepath.Abs(dir)
		return err
	})
	if r.Seed != 0 {
		f.Uint64Var(&r.Seed, "seed", r.Seed, "seed of the random choices")
	}
	return f
}

// Part returns the options for a part of the run that has a working directory of its own.
func (r Run) Part(name string) Run {
	r.Name += "-" + name
	if r.Dir != "" {
		r.Dir = filepath.Join(r.Dir, name)
	}
	return r
}

// InDir calls f with the working directory. It removes the directory after a success, unless --keep or --dir is given.
// After a failure it adds the directory and the seed to the error.
func (r Run) InDir(f func(dir string) error) (err error) {
	dir := r.Dir
	if dir == "" {
		dir, err = os.MkdirTemp("", "millrace-"+r.Name+"-")
	} else {
		err = os.MkdirAll(dir, 0o755)
	}
	if err != nil {
		return err
	}
	where := "the data and output are in " + dir
	if r.Seed != 0 {
		where = fmt.Sprintf("seed %d; %s", r.Seed, where)
	}
	switch err := f(dir); {
	case err != nil:
		return fmt.Errorf("%w\n%s", err, where)
	case r.Keep || r.dirGiven:
		fmt.Println(where)
		return nil
	}
	return os.RemoveAll(dir)
}

// A BrokerRun is a Run with a single broker.
type BrokerRun struct {
	Run
	Listen, HTTP string // pass them to FindPorts after parsing
	sets         []string
}

// Flags returns the flags of Run, and --listen, --http and --set.
func (r *BrokerRun) Flags() *flag.FlagSet {
	f := r.Run.Flags()
	f.StringVar(&r.Listen, "listen", "", "the broker's address (default: a free port on 127.0.0.1)")
	f.StringVar(&r.HTTP, "http", "", "the broker's HTTP address (default: a free port on 127.0.0.1)")
	f.Func("set", "broker setting KEY=VALUE; may be repeated", func(s string) error { r.sets = append(r.sets, s); return nil })
	return f
}

// NewBroker prepares the broker, with its output in dir. --set overrides the given KEY=VALUE settings.
func (r *BrokerRun) NewBroker(data, dir string, settings ...string) *Broker {
	return NewBroker(r.Binary, data, filepath.Join(dir, "server.log"), r.Listen, r.HTTP, slices.Concat(settings, r.sets))
}
