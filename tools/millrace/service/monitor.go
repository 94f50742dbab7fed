package service

import (
	"fmt"
	"slices"

	"millrace/broker"
)

// stuckParts names the event loops and writers that have not answered. The writer of a stalled log dir may be blocked
// in a system call. It is left out while another log dir works, whose partitions a restart would interrupt.
func stuckParts(l broker.Liveness) (stuck []string) {
	for i, answered := range l.LoopsAnswered {
		if !answered {
			stuck = append(stuck, fmt.Sprintf("event loop %d", i))
		}
	}
	anotherWorks := slices.ContainsFunc(l.Writers, func(w broker.WriterLiveness) bool { return w.Answered && !w.Stalled })
	for _, w := range l.Writers {
		if excused := w.Stalled && anotherWorks; !w.Answered && !excused {
			stuck = append(stuck, "writer of "+w.Dir)
		}
	}
	return stuck
}
