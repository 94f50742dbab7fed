package grow

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"

	"millrace/tools/test/rig"
)

type options struct {
	rig.Run
	only string
}

// Main runs the suite.
func Main() { rig.Main(parseOptions, run) }

func parseOptions(args []string) (o options, err error) {
	o.Run = rig.Run{Name: "grow", Binary: rig.BuiltBinary, Seed: rand.Uint64()}
	f := o.Flags()
	f.StringVar(&o.only, "only", "", "make only one of the two runs: plain or kills")
	if err := f.Parse(args); err != nil {
		return o, err
	}
	if o.only != "" && o.only != "plain" && o.only != "kills" {
		return o, errors.New("--only must be plain or kills")
	}
	o.Binary, err = filepath.Abs(o.Binary)
	return o, err
}

func run(ctx context.Context, o options) error {
	s, err := readScript()
	if err != nil {
		return err
	}
	return o.InDir(func(dir string) error {
		for _, name := range []string{"plain", "kills"} {
			if o.only != "" && o.only != name {
				continue
			}
			if err := enter(filepath.Join(dir, name), o.Binary); err != nil {
				return err
			}
			if err := runScript(ctx, s, o.Seed, name == "kills"); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
		return nil
	})
}

// enter makes a new working directory, in which the tutorial's relative paths work. It is also the nodes' state directory.
func enter(dir, binary string) error {
	if err := os.MkdirAll(filepath.Join(dir, "bin"), 0o755); err != nil {
		return err
	}
	return errors.Join(os.Symlink(binary, filepath.Join(dir, "bin/millrace")), os.Chdir(dir), os.Setenv("STATE_DIRECTORY", dir))
}
