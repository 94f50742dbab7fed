package pattern

import (
	"context"

	"millrace/net/fair"
)

const (
	// MaxSearchSteps takes about a second. It allows 1,000 steps for each of 100,000 names; a pattern such as
	// `.*orders.*` takes about 5 for each character.
	MaxSearchSteps = 100_000_000
	maxSearches    = 4
)

// searches bounds the processors and the memory that patterns take in this process.
var searches = fair.NewSemaphore(maxSearches, 1)

// Search matches one pattern against many names.
type Search struct {
	ctx     context.Context
	user    fair.User
	machine *machine
}

// Begin waits for the user's turn and compiles text. Unless it returns an error, the caller must call End soon. The
// caller must hold no lock, here or in Match.
func Begin(ctx context.Context, user fair.User, text string) (*Search, error) {
	if err := searches.Acquire(ctx, user, 1); err != nil {
		return nil, err
	}
	p, err := Compile(text)
	if err != nil {
		searches.Release(user, 1)
		return nil, err
	}
	return &Search{ctx, user, newMachine(p.prog, MaxSearchSteps)}, nil
}

// Match reports whether the pattern matches all of name. Once the search has failed, it returns false at once.
func (s *Search) Match(name string) bool { return s.err() == nil && s.machine.match(name) }

// End ends the search. If it returns an error, which is a LimitError or that of the context, the results are incomplete.
func (s *Search) End() error {
	searches.Release(s.user, 1)
	return s.err()
}

func (s *Search) err() error {
	if s.machine.stepsLeft < 0 {
		return errTooManySteps
	}
	return s.ctx.Err()
}

var errTooManySteps = limitError("matching the pattern takes more than %d steps", MaxSearchSteps)
