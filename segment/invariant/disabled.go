//go:build !invariants

package invariant

// Enabled reports whether this build checks assertions.
const Enabled = false
