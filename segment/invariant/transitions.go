package invariant

import (
	"fmt"
	"slices"
)

// Transitions describes a state machine: it lists, for each state, the states that may follow.
type Transitions[S comparable] map[S][]S

// Move sets *state to next. In a build with invariant checks (Enabled), it panics if next may not follow the current state.
func (t Transitions[S]) Move(state *S, next S) {
	if Enabled && !slices.Contains(t[*state], next) {
		panic(fmt.Sprintf("invariant: illegal transition of %T from %v to %v", next, *state, next))
	}
	*state = next
}
