package wait

import (
	"cmp"
	"context"
	"fmt"
	"time"
)

// ForTrue calls holds, with pauses of interval, until it returns true or limit has passed. It returns the last result.
func ForTrue(limit, interval time.Duration, holds func() bool) bool {
	for deadline := time.Now().Add(limit); !holds(); time.Sleep(interval) {
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}

// ForSuccess calls f, with pauses of interval, until it returns nil, limit has passed or ctx ends.
func ForSuccess(ctx context.Context, limit, interval time.Duration, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for last := error(nil); ; time.Sleep(interval) {
		err := f(ctx)
		if err == nil {
			return nil
		}
		if ctx.Err() != nil { // err may only say so
			return fmt.Errorf("%w: %w", context.Cause(ctx), cmp.Or(last, err))
		}
		last = err
	}
}
