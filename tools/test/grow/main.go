package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"

	"millrace/bench/program"
)

type options struct {
	binary string
	only   string
	seed   uint64
	keep   bool
}

func main() { program.Main("grow", parseOptions, run) }

func parseOptions(args []string) (o options, err error) {
	f := flag.NewFlagSet("grow", flag.ContinueOnError)
	f.StringVar(&o.binary, "bin", "bin/millrace", "the program under test")
	f.StringVar(&o.only, "only", "", "make only one of the two runs: plain or kills")
	f.Uint64Var(&o.seed, "seed", rand.Uint64(), "seed of the load")
	f.BoolVar(&o.keep, "keep", false, "keep the nodes' data and output after a successful run too")
	if err := f.Parse(args); err != nil {
		return o, err
	}
	if o.only != "" && o.only != "plain" && o.only != "kills" {
		return o, errors.New("--only must be plain or kills")
	}
	o.binary, err = filepath.Abs(o.binary)
	return o, err
}

func run(ctx context.Context, o options) error {
	s, err := readScript()
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "millrace-grow-")
	if err != nil {
		return err
	}
	for _, name := range []string{"plain", "kills"} {
		if o.only != "" && o.only != name {
			continue
		}
		err := enter(filepath.Join(dir, name), o.binary)
		if err == nil {
			err = runScript(ctx, s, o.seed, name == "kills")
		}
		if err != nil {
			return fmt.Errorf("%w\nseed %d; the nodes' data and output are in %s", err, o.seed, filepath.Join(dir, name))
		}
	}
	if o.keep {
		fmt.Println("the nodes' data and output are in", dir)
		return nil
	}
	return os.RemoveAll(dir)
}

// enter makes a new working directory, in which the README's relative paths work. It is also the nodes' state directory.
func enter(dir, binary string) error {
	if err := os.MkdirAll(filepath.Join(dir, "bin"), 0o755); err != nil {
		return err
	}
	return errors.Join(os.Symlink(binary, filepath.Join(dir, "bin/millrace")), os.Chdir(dir), os.Setenv("STATE_DIRECTORY", dir))
}
