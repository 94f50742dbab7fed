package replication

import (
	"sync"
	"sync/atomic"
	"testing"
)

// An appender that failed to defer its own report would wait for the lock that it holds.
func TestAnAppenderDefersItsReportAlthoughTheWriterReportsToo(t *testing.T) {
	var s appendState
	var stop atomic.Bool
	var writer sync.WaitGroup
	defer writer.Wait()
	defer stop.Store(true)
	writer.Go(func() {
		for !stop.Load() {
			s.deferReport()
		}
	})
	for i := range 1_000_000 {
		s.begin()
		if !s.deferReport() || !s.end() {
			t.Fatalf("append %d has not deferred its report", i)
		}
	}
}
