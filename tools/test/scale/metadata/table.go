package metadata

import (
	"fmt"
	"io"
	"runtime"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"
)

// table has a row for each figure, and a column for each size.
type table struct {
	rows  []string
	cells map[string][]string
}

func (t *table) add(row, format string, args ...any) {
	if t.cells[row] == nil {
		t.rows = append(t.rows, row)
	}
	t.cells[row] = append(t.cells[row], fmt.Sprintf(format, args...))
}

func (t *table) addTime(row string, d time.Duration) {
	unit := time.Duration(1)
	for d/unit >= 1000 { // three digits are enough
		unit *= 10
	}
	t.add(row, "%v", d.Round(unit))
}

func (t *table) addBytes(row string, n int64) { t.add(row, "%.1f MB", float64(n)/1e6) }

func (t *table) print(out io.Writer) {
	w := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	for _, row := range t.rows {
		fmt.Fprintf(w, "%s\t%s\n", row, strings.Join(t.cells[row], "\t"))
	}
	w.Flush()
}

// cpuTime returns the CPU time that the process uses while f runs. Unlike the elapsed time, it depends little on what
// else the machine does.
func cpuTime(f func() error) (time.Duration, error) {
	before := usedCPU()
	err := f()
	return usedCPU() - before, err
}

func usedCPU() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // it fails only for invalid arguments
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

func liveHeapBytes() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}
