//go:build linux

package doctor

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"millrace/broker/base/process"
	"millrace/segment/uring"
)

// host holds the facts about the kernel and the process limits. A zero value means unknown.
type host struct {
	openFiles      uint64 // the hard limit, to which Go raises the soft one
	serviceFiles   uint64 // LimitNOFILE of the installed systemd unit
	sysctls        map[string]int64
	swap           bool
	ringErr        error  // why io_uring is unavailable
	hugePages      string // the mode of transparent huge pages
	clockSource    string
	clockSources   []string // those available, best first
	unsynchronized bool     // no NTP client steers the clock
	clockErr       error    // why it is unknown whether the clock is synchronized
	governors      []string // the distinct CPU frequency governors
	oneCPUCards    []string // see readOneCPUCards
}

var sysctlNames = []string{"vm.max_map_count", "vm.swappiness", "vm.overcommit_memory", "net.core.somaxconn", "kernel.io_uring_disabled"}

const (
	hugePagesFile  = "/sys/kernel/mm/transparent_hugepage/enabled"
	governorFiles  = "/sys/devices/system/cpu/cpufreq/policy*/scaling_governor"
	clockSourceDir = "/sys/devices/system/clocksource/clocksource0/"
)

// readHost collects the facts. root is the root of the file system, which tests replace.
func readHost(root string) host {
	h := host{
		openFiles:    ownOpenFileLimit(),
		serviceFiles: serviceOpenFileLimit(root),
		sysctls:      readSysctls(root),
		swap:         strings.Contains(process.ReadFile(root, "proc/swaps"), "\n"), // the first line is a heading
		ringErr:      uring.Probe(),
		clockSource:  process.ReadFile(root, clockSourceDir, "current_clocksource"),
		clockSources: strings.Fields(process.ReadFile(root, clockSourceDir, "available_clocksource")),
		governors:    readDistinct(glob(root, governorFiles)),
		oneCPUCards:  readOneCPUCards(root),
	}
	_, mode, _ := strings.Cut(process.ReadFile(root, hugePagesFile), "[") // "always [madvise] never"
	h.hugePages, _, _ = strings.Cut(mode, "]")
	state, err := unix.Adjtimex(&unix.Timex{})
	h.unsynchronized, h.clockErr = state == unix.TIME_ERROR, err
	return h
}

func glob(pattern ...string) []string {
	paths, _ := filepath.Glob(filepath.Join(pattern...))
	return paths
}

// readDistinct returns the different contents of the files that can be read.
func readDistinct(files []string) (texts []string) {
	for _, file := range files {
		if text := process.ReadFile(file); text != "" && !slices.Contains(texts, text) {
			texts = append(texts, text)
		}
	}
	return texts
}

// readOneCPUCards returns the network cards in use that have several receive queues, but send all interrupts to one CPU.
func readOneCPUCards(root string) (names []string) {
	for _, card := range glob(root, "sys/class/net/*") {
		var affinities []string
		for _, irq := range glob(card, "device/msi_irqs/*") {
			affinities = append(affinities, filepath.Join(root, "proc/irq", filepath.Base(irq), "effective_affinity_list"))
		}
		cpus := readDistinct(affinities)
		oneCPU := len(cpus) == 1 && !strings.ContainsAny(cpus[0], ",-")
		if oneCPU && process.ReadFile(card, "operstate") == "up" && len(glob(card, "queues/rx-*")) > 1 {
			names = append(names, filepath.Base(card))
		}
	}
	return names
}

func readSysctls(root string) map[string]int64 {
	values := map[string]int64{}
	for _, name := range sysctlNames {
		if n, err := strconv.ParseInt(process.ReadFile(root, "proc/sys", strings.ReplaceAll(name, ".", "/")), 10, 64); err == nil {
			values[name] = n
		}
	}
	return values
}

func ownOpenFileLimit() uint64 {
	var r unix.Rlimit
	_ = unix.Getrlimit(unix.RLIMIT_NOFILE, &r)
	return r.Max
}

// serviceOpenFileLimit returns the limit that the installed unit sets, in systemd's order of precedence.
func serviceOpenFileLimit(root string) (limit uint64) {
	var files []string
	for _, dir := range []string{"lib", "usr/lib", "usr/local/lib", "etc"} {
		files = append(files, filepath.Join(root, dir, "systemd/system/millrace.service"))
	}
	overrides := glob(root, "etc/systemd/system/millrace.service.d/*.conf")
	for _, file := range append(files, overrides...) {
		for line := range strings.Lines(process.ReadFile(file)) {
			if value, ok := strings.CutPrefix(strings.TrimSpace(line), "LimitNOFILE="); ok {
				limit, _ = strconv.ParseUint(value[strings.IndexByte(value, ':')+1:], 10, 64) // SOFT:HARD, or one number
			}
		}
	}
	return limit
}

func (h host) check() []Finding {
	return []Finding{
		h.checkOpenFiles(), h.checkMemoryMaps(), h.checkBacklog(), h.checkSwap(), h.checkOvercommit(),
		h.checkRing(), h.checkHugePages(), h.checkGovernor(), h.checkInterrupts(), h.checkClockSource(), h.checkClockSync(),
	}
}

// setSysctl returns the command that sets a sysctl now and at every boot.
func setSysctl(name string, value int) string {
	return fmt.Sprintf("echo %s=%d | sudo tee -a /etc/sysctl.d/60-millrace.conf && sudo sysctl -p /etc/sysctl.d/60-millrace.conf", name, value)
}

// sysctl returns the finding about a setting that is not known to be unsuitable.
func (h host) sysctl(check, name string) Finding {
	if n, ok := h.sysctls[name]; ok {
		return passed(check, fmt.Sprintf("%s is %d", name, n))
	}
	return unknown(check, name+" cannot be read")
}

// The limits below which a node with many partitions and connections runs short.
const (
	minOpenFiles  = 65_536
	minMemoryMaps = 65_530 // the kernel's default; with fewer, indexes are remapped more often
	minBacklog    = 1024
)

func (h host) checkOpenFiles() Finding {
	const check = "open files"
	switch {
	case h.serviceFiles >= minOpenFiles:
		return passed(check, fmt.Sprintf("the systemd unit allows %d", h.serviceFiles))
	case h.serviceFiles != 0:
		return warning(check, fmt.Sprintf("the systemd unit's limit of %d is low for many partitions or connections", h.serviceFiles),
			"sudo systemctl edit millrace  # under [Service], set LimitNOFILE=1048576")
	case h.openFiles != 0 && h.openFiles < minOpenFiles:
		return warning(check, fmt.Sprintf("the open file limit of %d is low for many partitions or connections", h.openFiles),
			`echo "$USER - nofile 1048576" | sudo tee /etc/security/limits.d/60-millrace.conf  # then log in again`)
	}
	return passed(check, fmt.Sprintf("the limit is %d", h.openFiles))
}

func (h host) checkMemoryMaps() Finding {
	const check, name = "memory maps", "vm.max_map_count"
	if n, ok := h.sysctls[name]; ok && n < minMemoryMaps {
		return mistuned(check, fmt.Sprintf("the memory map limit of %d is low for many partitions", n), setSysctl(name, 1048576))
	}
	return h.sysctl(check, name)
}

func (h host) checkBacklog() Finding {
	const check, name = "listen backlog", "net.core.somaxconn"
	if n, ok := h.sysctls[name]; ok && n < minBacklog {
		return mistuned(check, fmt.Sprintf("a backlog of %d drops connections when many clients reconnect at once", n), setSysctl(name, 4096))
	}
	return h.sysctl(check, name)
}

func (h host) checkSwap() Finding {
	const check, name = "swap", "vm.swappiness"
	switch {
	case !h.swap:
		return passed(check, "none")
	case h.sysctls[name] > 10:
		return mistuned(check, h.sysctl(check, name).Detail+", so the kernel may swap out the broker in favor of the page cache",
			setSysctl(name, 1))
	}
	return h.sysctl(check, name)
}

func (h host) checkOvercommit() Finding {
	const check, name = "overcommit", "vm.overcommit_memory"
	if h.sysctls[name] == 2 {
		return mistuned(check, "strict accounting can refuse the broker's buffers while memory is free", setSysctl(name, 0))
	}
	return h.sysctl(check, name)
}

func (h host) checkRing() Finding {
	const check, name = "io_uring", "kernel.io_uring_disabled"
	if h.ringErr == nil {
		return passed(check, "available")
	}
	detail := fmt.Sprintf("unavailable (%v), so writes use pwritev2 and more threads", h.ringErr)
	if h.sysctls[name] != 0 {
		return warning(check, detail, setSysctl(name, 0))
	}
	return warning(check, detail,
		"# Use Linux 6.1 or newer, and a binary from a package or from `make build`.",
		"# In a container, allow io_uring_setup, io_uring_enter and io_uring_register in the seccomp profile.")
}

func (h host) checkHugePages() Finding {
	const check = "huge pages"
	fix := []string{
		"echo madvise | sudo tee " + hugePagesFile,
		"echo 'w " + hugePagesFile + " - - - - madvise' | sudo tee /etc/tmpfiles.d/millrace-huge-pages.conf",
	}
	switch h.hugePages {
	case "always":
		return mistuned(check, "the mode \"always\" inflates the memory of Go programs; Millrace asks for huge pages where they help", fix...)
	case "never":
		return mistuned(check, "the mode \"never\" denies the huge pages that Millrace asks for, which costs CPU time", fix...)
	case "":
		return passed(check, "the kernel has none")
	}
	return passed(check, "the mode is "+h.hugePages)
}

func (h host) checkGovernor() Finding {
	const check = "CPU governor"
	for _, governor := range h.governors {
		if governor != "performance" {
			return mistuned(check, governor+" lowers the frequency between requests, which adds latency",
				"echo performance | sudo tee "+governorFiles,
				"echo 'w "+governorFiles+" - - - - performance' | sudo tee /etc/tmpfiles.d/millrace-governor.conf")
		}
	}
	return passed(check, cmp.Or(strings.Join(h.governors, ", "), "the kernel does not control the frequency"))
}

func (h host) checkInterrupts() Finding {
	const check = "interrupts"
	if len(h.oneCPUCards) > 0 {
		return warning(check, "one CPU handles all queues of "+strings.Join(h.oneCPUCards, ", ")+", which can limit the network",
			"sudo systemctl enable --now irqbalance  # from the package of that name")
	}
	return passed(check, "found no network card with all its queues on one CPU")
}

// slowClockSources need a system call or a device access for each reading of the time.
var slowClockSources = []string{"hpet", "acpi_pm", "jiffies", "refined-jiffies"}

func (h host) checkClockSource() Finding {
	const check = "clock source"
	if !slices.Contains(slowClockSources, h.clockSource) {
		return passed(check, h.clockSource)
	}
	detail := h.clockSource + " is slow to read, and the broker reads the clock for every request"
	for _, source := range h.clockSources {
		if !slices.Contains(slowClockSources, source) {
			return warning(check, detail, "echo "+source+" | sudo tee "+clockSourceDir+"current_clocksource",
				"# To keep it, add clocksource="+source+" to the kernel's command line.")
		}
	}
	return warning(check, detail, "sudo dmesg | grep -i -e tsc -e clocksource  # shows why the kernel has no faster one")
}

func (h host) checkClockSync() Finding {
	const check = "clock"
	if h.clockErr != nil {
		return unknown(check, fmt.Sprintf("adjtimex: %v", h.clockErr))
	}
	if h.unsynchronized {
		return warning(check, "not synchronized; retention, timestamps and certificates depend on the time", "sudo timedatectl set-ntp true")
	}
	return passed(check, "synchronized")
}
