package content

import (
	"context"
	"errors"
	"runtime"

	"millrace/broker/feature/schema"
	"millrace/net/fair"
)

const (
	// freeBytes is the memory that a Decoder uses without a reservation.
	freeBytes = 512 << 10
	// firstSteps and firstStepsPerByte make the budget of the first attempt at a record.
	firstSteps, firstStepsPerByte = 64 << 10, 8
	// maxSteps bounds the work on one key or value, and so its text. maxNodeSteps does so if users share the memory.
	maxSteps, maxNodeSteps = 1 << 30, 32 << 20
)

// processors has a unit for each conversion in a node. A user gets half of them, however many requests it sends.
var processors = fair.NewSemaphore(int64(max(runtime.GOMAXPROCS(0), 2)), int64(max(runtime.GOMAXPROCS(0)/2, 1)))

// use is a purpose of memory. The first two are the buffers of the Parts.
type use int

const (
	ofProperties use = iota + 2
	ofSearch
	ofHeaders
	uses
)

// memory reserves the most that a Decoder has needed for each use.
type memory struct {
	hold  *fair.Hold // nil outside a node
	user  fair.User
	bytes [uses]int
	total int
	// budget is a field because a local variable would be allocated for each record.
	budget schema.Budget
}

// set returns fair.ErrNoMemory if a use may not have n bytes now.
func (m *memory) set(u use, n int) error {
	more := n - m.bytes[u]
	if more <= 0 {
		return nil
	}
	if m.total+more > freeBytes && !m.hold.TryGrow(int64(m.total+more)) {
		return fair.ErrNoMemory
	}
	m.bytes[u], m.total = n, m.total+more
	return nil
}

// spend calls convert, which writes the buffer of a part from n bytes, with growing budgets until one suffices. The text can be as large
// as the budget, and reserving the largest budget for every record would leave memory for only a few users.
func (m *memory) spend(p Part, n int, convert func(*schema.Budget) ([]byte, error)) ([]byte, error) {
	most := min(schema.BudgetFor(n).Steps, maxSteps)
	steps := most
	if m.hold != nil {
		most, steps = min(most, maxNodeSteps), max(firstSteps+firstStepsPerByte*n, m.bytes[p])
		_ = processors.Acquire(context.Background(), m.user, 1) // the budgets bound the wait
		defer processors.Release(m.user, 1)
	}
	for ; ; steps *= 4 {
		if err := m.set(use(p), min(steps, most)); err != nil {
			return nil, err
		}
		m.budget.Steps = min(steps, most)
		text, err := convert(&m.budget)
		if steps >= most || !errors.Is(err, schema.ErrTooCostly) {
			return text, err
		}
	}
}
