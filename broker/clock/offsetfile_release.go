//go:build !invariants

package clock

import "time"

// InjectedOffset returns 0. Only builds with the tag "invariants" let a test change the wall clock.
func InjectedOffset() time.Duration { return 0 }
