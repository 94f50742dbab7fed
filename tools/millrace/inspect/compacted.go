package inspect

import (
	"fmt"
	"path/filepath"
	"strconv"
)

// gaps describes where compaction may have left gaps in a partition's offsets.
type gaps struct {
	inside bool // gaps are allowed between the batches of a segment
	// below is the offset below which gaps are also allowed between segments. Kafka leaves such gaps. Millrace does
	// not, and lists the partitions that it has compacted in delete-horizon-checkpoint.
	below int64
}

// gapsOf derives the allowed gaps from the checkpoints of the log dir that contains the partition directory. If the
// checkpoints are missing or unreadable, no gaps are allowed; verifyCheckpoint reports unreadable ones.
func gapsOf(partition string) gaps {
	abs, err := filepath.Abs(partition)
	if err != nil {
		return gaps{}
	}
	dir, name := filepath.Split(abs)
	clean, compacted := checkpointed(filepath.Join(dir, "cleaner-offset-checkpoint"), name)
	if _, ours := checkpointed(filepath.Join(dir, "delete-horizon-checkpoint"), name); ours {
		clean = 0
	}
	return gaps{compacted, clean}
}

// checkpointed returns a partition's offset from a checkpoint file.
func checkpointed(path, partition string) (offset int64, ok bool) {
	lines, _ := readCheckpoint(path, 3) // none after an error
	for _, l := range lines {
		if fmt.Sprintf("%s-%s", l[0], l[1]) == partition {
			offset, err := strconv.ParseInt(l[2], 10, 64)
			return offset, err == nil
		}
	}
	return 0, false
}
