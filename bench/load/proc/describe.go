package proc

import (
	"fmt"
	"os"
	"runtime"
	"strings"
)

// DescribeMachine returns the CPUs and the kernel of this machine in one line.
func DescribeMachine() string {
	kernel, _ := os.ReadFile("/proc/sys/kernel/osrelease")
	return fmt.Sprintf("%d CPUs, %s, Linux %s", runtime.NumCPU(), cpuModel(), strings.TrimSpace(string(kernel)))
}

func cpuModel() string {
	info, _ := os.ReadFile("/proc/cpuinfo")
	for line := range strings.Lines(string(info)) {
		if name, value, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(name) == "model name" {
			return strings.TrimSpace(value)
		}
	}
	return runtime.GOARCH
}
