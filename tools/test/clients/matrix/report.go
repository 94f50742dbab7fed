package matrix

import (
	"fmt"
	"strings"
	"sync"
)

// report prints and counts cells. It is safe for concurrent use.
type report struct {
	mu             sync.Mutex
	passed, failed int
	// unsupported says which clients were left out, and why.
	unsupported []string
}

// cell prints one result; a nil error passes.
func (r *report) cell(name, detail string, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil {
		r.passed++
		fmt.Printf("ok    %-46s %s\n", name, detail)
		return
	}
	r.failed++
	fmt.Printf("FAIL  %-46s %s\n      %s\n", name, detail, strings.ReplaceAll(err.Error(), "\n", "\n      "))
}

// close prints the clients' limitations and the totals. It returns an error if a check has failed.
func (r *report) close(clients []client) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range clients {
		for _, limit := range c.limits {
			fmt.Printf("limit %s: %s\n", c.name, limit.reason)
		}
	}
	for _, text := range r.unsupported {
		fmt.Println("unsupported", text)
	}
	fmt.Printf("%d passed, %d failed\n", r.passed, r.failed)
	if r.failed > 0 {
		return fmt.Errorf("%d checks have failed", r.failed)
	}
	return nil
}
