package ecosystem

import (
	"context"
	"errors"
	"fmt"
	"time"

	"millrace/bench/load/launch"
	"millrace/net/wait"
)

// inputInterval is the pause between two steps of input. It is far below the applications' commit intervals, so that a
// transaction is open most of the time.
const inputInterval = 100 * time.Millisecond

// runWithKills calls input with 0, 1, 2 and so on, while it kills each broker in turn and then the application. Killing
// every broker includes the leaders of all partitions and both coordinators. Each kill comes while a transaction is
// open in out. It returns the number of calls of input, which runs on another goroutine.
func (e *environment) runWithKills(
	ctx context.Context, app *launch.Process, out *output, input func(step int) error,
) (steps int, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for {
			if err := input(steps); err != nil {
				cancel(err)
				return
			}
			steps++
			if !wait.Sleep(stop, inputInterval) {
				return
			}
		}
	}()
	err = e.killEach(ctx, app, out)
	close(stop)
	<-stopped
	if err == nil {
		err = context.Cause(ctx)
	}
	return steps, err
}

func (e *environment) killEach(ctx context.Context, app *launch.Process, out *output) error {
	if err := out.awaitProgress(ctx); err != nil {
		return err
	}
	for i, node := range e.cluster.Nodes {
		if err := e.killInTransaction(ctx, node.Process, out); err != nil {
			return err
		}
		e.logf("killed broker %d after %d records of output", i+1, len(out.lines))
		if err := out.awaitProgress(ctx); err != nil {
			return err
		}
		if err := e.cluster.Start(ctx); err != nil {
			return err
		}
	}
	return e.killUntilAbort(ctx, app, out)
}

// killUntilAbort kills and restarts the application until that has aborted a transaction. A transaction that looks open
// may already be committing, and then the kill leaves no records that readers must skip.
func (e *environment) killUntilAbort(ctx context.Context, app *launch.Process, out *output) error {
	const attempts = 10
	before := out.aborts
	for range attempts {
		if err := e.killInTransaction(ctx, app, out); err != nil {
			return err
		}
		e.logf("killed the application after %d records of output", len(out.lines))
		if err := app.Start(); err != nil {
			return err
		}
		if err := out.awaitProgress(ctx); err != nil || out.aborts > before {
			return err
		}
	}
	return fmt.Errorf("%d kills of the application aborted no transaction", attempts)
}

func (e *environment) killInTransaction(ctx context.Context, p *launch.Process, out *output) error {
	err := e.await(ctx, "an open transaction in "+out.topic, func(ctx context.Context) error {
		if open, err := out.inTransaction(ctx); err != nil || open {
			return err
		}
		return errors.New("none is open")
	})
	if err != nil {
		return err
	}
	return p.Kill()
}
