package proc

import (
	"fmt"
	"os"
	"path/filepath"
)

// Wakeups returns how often the present threads of some processes have gone to sleep: their voluntary context switches.
func Wakeups(pids ...int) (sum int64, _ error) {
	for _, pid := range pids {
		dir := fmt.Sprintf("/proc/%d/task", pid)
		threads, err := os.ReadDir(dir)
		if err != nil {
			return 0, err
		}
		for _, thread := range threads {
			status, _ := os.ReadFile(filepath.Join(dir, thread.Name(), "status")) // empty if the thread has ended
			sum += int64(statusValue(status, "voluntary_ctxt_switches:"))
		}
	}
	return sum, nil
}
