package proc

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"strings"
)

// ticksPerSecond is USER_HZ, the unit of the times in /proc/PID/stat. Linux has
// fixed it at 100 towards user space on every architecture that Go runs on.
const ticksPerSecond = 100

// Usage is the resource usage of one or more processes since they started.
type Usage struct {
	UserSeconds float64
	SysSeconds  float64
	// RSSMiB is the current resident memory, and PeakMiB its maximum so far.
	RSSMiB  float64
	PeakMiB float64
}

// CPUSeconds returns the sum of user and system time.
func (u Usage) CPUSeconds() float64 { return u.UserSeconds + u.SysSeconds }

// Since returns the CPU time used since the sample before. The memory figures are those of u.
func (u Usage) Since(before Usage) Usage {
	u.UserSeconds -= before.UserSeconds
	u.SysSeconds -= before.SysSeconds
	return u
}

// Of returns the total usage of the given processes, including their exited threads.
func Of(pids ...int) (Usage, error) {
	var sum Usage
	for _, pid := range pids {
		if err := sum.add(pid); err != nil {
			return Usage{}, err
		}
	}
	return sum, nil
}

func (u *Usage) add(pid int) error {
	path := fmt.Sprintf("/proc/%d/stat", pid)
	stat, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	user, sys, err := cpuTicks(stat)
	if err != nil {
		return fmt.Errorf("parse %s: %w", path, err)
	}
	u.UserSeconds += user / ticksPerSecond
	u.SysSeconds += sys / ticksPerSecond
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return err
	}
	u.RSSMiB += statusValue(status, "VmRSS:") / 1024
	u.PeakMiB += statusValue(status, "VmHWM:") / 1024
	return nil
}

// DiskReadBytes returns how many bytes the process has caused to be read from disks.
func DiskReadBytes(pid int) (int64, error) {
	io, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	return int64(statusValue(io, "read_bytes:")), err
}

// cpuTicks takes utime and stime, fields 14 and 15, out of a stat line. The second
// field is the command in parentheses and may itself hold spaces and parentheses.
func cpuTicks(stat []byte) (user, sys float64, err error) {
	end := bytes.LastIndexByte(stat, ')')
	fields := strings.Fields(string(stat[end+1:]))
	if end < 0 || len(fields) < 13 {
		return 0, 0, fmt.Errorf("stat line has only %d fields after the command", len(fields))
	}
	if user, err = strconv.ParseFloat(fields[11], 64); err != nil {
		return 0, 0, err
	}
	sys, err = strconv.ParseFloat(fields[12], 64)
	return user, sys, err
}

// statusValue is the number in one "Name: 123 kB" line of a status file, 0 if it is not
// there (a process that has ended has no memory lines).
func statusValue(status []byte, name string) float64 {
	for line := range strings.Lines(string(status)) {
		f := strings.Fields(line)
		if len(f) >= 2 && f[0] == name {
			v, _ := strconv.ParseFloat(f[1], 64)
			return v
		}
	}
	return 0
}

// Machine is the CPU time of the whole machine since boot.
type Machine struct {
	// BusySeconds is the time used by all processes and the kernel.
	BusySeconds float64
	// StolenSeconds is the time during which the hypervisor did not run CPUs that had work.
	StolenSeconds float64
}

// OfMachine returns the machine's current CPU times.
func OfMachine() (Machine, error) {
	stat, err := os.ReadFile("/proc/stat")
	if err != nil {
		return Machine{}, err
	}
	return parseMachine(string(stat))
}

func parseMachine(stat string) (Machine, error) {
	var user, nice, system, idle, iowait, irq, softirq, steal float64
	if _, err := fmt.Sscanf(stat, "cpu %f %f %f %f %f %f %f %f", &user, &nice, &system, &idle, &iowait, &irq, &softirq, &steal); err != nil {
		return Machine{}, fmt.Errorf("parse /proc/stat: %w", err)
	}
	return Machine{BusySeconds: (user + nice + system + irq + softirq) / ticksPerSecond, StolenSeconds: steal / ticksPerSecond}, nil
}
