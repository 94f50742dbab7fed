package main

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"millrace/segment/pagecache"
)

// The limits below which a node with many partitions and connections runs short.
const (
	minOpenFiles  = 65_536
	minMemoryMaps = 65_530 // the kernel's default; with fewer, indexes are remapped more often
)

// limits holds the resource limits of the process, the kernel and the disks. Zero means unknown.
type limits struct {
	files uint64
	maps  uint64
	ahead []pagecache.ReadAhead
}

func readLimits(logDirs []string) limits {
	var l limits
	for _, dir := range logDirs {
		if a := pagecache.ReadAheadOf(dir); pagecache.HugePages() && !slices.Contains(l.ahead, a) {
			l.ahead = append(l.ahead, a)
		}
	}
	var r unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &r) == nil {
		l.files = r.Cur // Go has raised it to the hard limit
	}
	if b, err := os.ReadFile("/proc/sys/vm/max_map_count"); err == nil {
		l.maps, _ = strconv.ParseUint(strings.TrimSpace(string(b)), 10, 64)
	}
	return l
}

// limitWarnings describes each limit that is unsuitable for a busy broker, and how to change it.
func limitWarnings(l limits) []string {
	var out []string
	if l.files != 0 && l.files < minOpenFiles {
		out = append(out, fmt.Sprintf("the open file limit of %d is low for many partitions or connections; "+
			"set LimitNOFILE=1048576 in the systemd unit, or raise ulimit -n", l.files))
	}
	if l.maps != 0 && l.maps < minMemoryMaps {
		out = append(out, fmt.Sprintf("the memory map limit of %d is low for many partitions; "+
			"run sysctl vm.max_map_count=1048576", l.maps))
	}
	for _, a := range l.ahead {
		if a.KiB >= pagecache.LongReadAhead {
			out = append(out, fmt.Sprintf("a disk read-ahead of %d KiB lets consumers of old data delay producers; "+
				"set 1024 in %s (see OPERATIONS.md)", a.KiB, a.Setting))
		}
	}
	return out
}
