package wait

import (
	"context"
	"testing"
	"time"
)

// Regression: a limit that was set too low delayed moves for days after it was raised.
func TestARaisedLimitAppliesToExistingDebt(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	rate := 1.0
	current := func() float64 { return rate }
	var moves Throttle
	if err := moves.Take(ctx, 1<<20, current); err != nil {
		t.Fatal(err)
	}
	rate = 1 << 40
	if err := moves.Take(ctx, 1<<20, current); err != nil {
		t.Errorf("1 MiB at 1 TiB/s: %v", err)
	}
}
