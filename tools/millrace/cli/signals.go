package cli

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// SameSignalWithin is the time in which another signal counts as the same one. timeout(1) and some shells signal both
// the process and its group.
const SameSignalWithin = 250 * time.Millisecond

// OnStopSignals calls first at the first SIGINT, SIGTERM or SIGHUP, and second at the next one. Both run on another goroutine.
// The handling ends with ctx.
func OnStopSignals(ctx context.Context, first, second func(os.Signal)) {
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) { // it stays ignored under nohup
		signal.Notify(signals, syscall.SIGHUP) // sent when the terminal closes
	}
	go func() {
		defer signal.Stop(signals) // a further signal ends the process at once
		var firstAt time.Time
		for ctx.Err() == nil {
			select {
			case <-ctx.Done():
			case received := <-signals:
				if firstAt.IsZero() {
					firstAt = time.Now()
					first(received)
				} else if time.Since(firstAt) > SameSignalWithin {
					second(received)
				}
			}
		}
	}()
}
