package logdirs

import (
	"fmt"
	"math"

	"golang.org/x/sys/unix"

	"millrace/broker/meta"
	"millrace/segment"
	"millrace/segment/space"
)

const (
	// inodesPerPartition is what a partition uses once it has been written: a directory, a segment and its indexes,
	// partition.metadata, the leader epoch file, a producer snapshot and the next segment.
	inodesPerPartition = 8
	// partitionsPerOpenLog is how many partitions are allowed for each log that can be open for appending. With more, a
	// client that writes to all of them would make the broker reopen files constantly.
	partitionsPerOpenLog = 22
)

// PartitionCapacity returns the total number of partitions that this machine can hold, and describes the limiting
// resource.
func (s *Dirs) PartitionCapacity(im *meta.Image) (partitions int, limit string) {
	maxOpen := segment.MaxOpenLogs(1)
	partitions = maxOpen * partitionsPerOpenLog
	limit = fmt.Sprintf("the open file limit allows writing to %d partitions at a time; raise LimitNOFILE or ulimit -n", maxOpen)
	if maxOpen == math.MaxInt32 {
		partitions = math.MaxInt
	}
	if s.opts.Memory.Partitions < partitions {
		partitions = s.opts.Memory.Partitions
		limit = "partitions may use a quarter of the memory limit; raise MemoryMax or the container's memory limit"
	}
	inodes, counted := uint64(0), map[*segment.Device]bool{}
	for _, d := range s.Opened {
		var st unix.Statfs_t
		if counted[d.Device()] || d.Err() != nil || unix.Statfs(d.Path(), &st) != nil {
			continue
		}
		if !space.LimitsInodes(&st) {
			return partitions, limit
		}
		inodes, counted[d.Device()] = inodes+st.Ffree, true
	}
	if n := im.HostedCount + int(min(inodes/inodesPerPartition, math.MaxInt32)); len(counted) > 0 && n < partitions {
		partitions, limit = n, fmt.Sprintf("the log dirs have %d free inodes, and a partition needs up to %d", inodes, inodesPerPartition)
	}
	return partitions, limit
}

// PartitionLimits describes the resource limits that are too low for the existing partitions, and how to raise them.
func (s *Dirs) PartitionLimits(im *meta.Image) (out []string) {
	hosted := im.HostedCount
	if maxOpen := segment.MaxOpenLogs(1); hosted > maxOpen {
		out = append(out, fmt.Sprintf("open files: only %d of %d partitions can be open for writing at a time; "+
			"set LimitNOFILE=1048576 in the systemd unit, or raise ulimit -n", maxOpen, hosted))
	}
	if most, why := s.PartitionCapacity(im); hosted > most-most/10 {
		out = append(out, fmt.Sprintf("%d partitions of at most %d: %s", hosted, most, why))
	}
	return out
}
