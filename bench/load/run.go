package load

import (
	"context"
	"fmt"
)

type phase func(*Options, context.Context, func(Result) error) error

// phases maps each --mode to its implementation.
var phases = map[string]struct {
	needsTopics bool
	run         []phase
}{
	"produce":  {true, []phase{(*Options).produce}},
	"consume":  {false, []phase{(*Options).consume}},
	"both":     {true, []phase{(*Options).produce, (*Options).consume}},
	"e2e":      {true, []phase{(*Options).endToEnd}},
	"share":    {true, []phase{(*Options).share}},
	"delay":    {true, []phase{(*Options).delay}},
	"lateness": {true, []phase{(*Options).lateness}},
	"job":      {true, []phase{(*Options).job}},
	"create":   {true, nil},
	"delete":   {false, nil},
	"ping":     {false, nil},
}

// Run runs the selected mode and passes the result of each phase to emit. Check must have accepted the options. Records
// that fail are counted in the result, and are no error of Run.
func (o *Options) Run(ctx context.Context, emit func(Result) error) error {
	mode, ok := phases[o.Mode]
	if !ok {
		return fmt.Errorf("unknown --mode %q", o.Mode)
	}
	if o.Mode == "ping" {
		return o.ping(ctx)
	}
	if mode.needsTopics && o.Create {
		if err := o.createTopics(ctx); err != nil {
			return err
		}
	}
	for _, phase := range mode.run {
		if err := phase(o, ctx, emit); err != nil {
			return err
		}
	}
	if o.Delete || o.Mode == "delete" {
		return o.deleteTopics(ctx)
	}
	return nil
}
