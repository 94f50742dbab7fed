//go:build !invariants

package clock

import "time"

// injectedOffset returns 0. Only builds with the tag "invariants" let a test change the wall clock.
func injectedOffset() time.Duration { return 0 }
