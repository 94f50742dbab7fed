package meta

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"millrace/replication/quorum"
	"millrace/segment/vfs"
)

// CorruptionError reports where the metadata log is corrupt. It prevents the node from starting.
type CorruptionError = quorum.CorruptionError

var partitionDir = regexp.MustCompile(`^(.+)-\d+$`)

// HasLog reports whether a log dir has a metadata log, even an empty one.
func HasLog(dir string) bool {
	entries, _ := os.ReadDir(filepath.Join(dir, ClusterMetadata+"-0"))
	return slices.ContainsFunc(entries, func(e os.DirEntry) bool { return strings.HasSuffix(e.Name(), ".log") })
}

// CheckNoPartitions returns an error if the log dir holds partitions. Call it when the metadata log is missing or
// empty: partitions then mean that the log was lost, and starting with an empty one would lose their topics.
func CheckNoPartitions(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("list log dir %s: %w", dir, err)
	}
	for _, e := range entries {
		m := partitionDir.FindStringSubmatch(e.Name())
		if m != nil && m[1] != ClusterMetadata && ValidateTopicName(m[1]) == nil && vfs.IsDir(dir, e) {
			return &CorruptionError{Path: filepath.Join(dir, ClusterMetadata+"-0"),
				Err: fmt.Errorf("the log is missing or empty, but log dir %s holds partition %s; if Apache Kafka ran with metadata.log.dir, "+
					"set it here too", dir, e.Name())}
		}
	}
	return nil
}
