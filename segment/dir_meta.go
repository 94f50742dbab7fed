package segment

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"millrace/segment/dirmeta"
	"millrace/segment/vfs"
)

// Files in a log dir. All but manifestFile are Kafka's, and have Kafka's names.
const (
	metaFile          = "meta.properties"
	recoveryPointFile = "recovery-point-offset-checkpoint"
	startOffsetFile   = "log-start-offset-checkpoint"
	cleanShutdownFile = ".kafka_cleanshutdown"
	manifestFile      = ".millrace_stopped" // describes the logs at a clean shutdown, to speed up the next start
)

// DamagedMetaAdvice is appended to each error with which OpenDir refuses the contents of meta.properties. The file has no
// checksum, so a damaged file looks the same as the file of another node or cluster.
const DamagedMetaAdvice = "if the file is damaged and other nodes have copies of the partitions, empty the log dir"

// checkMeta checks that meta.properties names this node and cluster, or writes the file for a new log dir.
func (d *Dir) checkMeta() error {
	path := filepath.Join(d.opts.Path, metaFile)
	props, err := dirmeta.ReadProperties(path)
	empty := err == nil && len(props) == 0
	if errors.Is(err, fs.ErrNotExist) || empty {
		return d.writeMeta(path)
	}
	if err != nil {
		return fmt.Errorf("%w; %s", err, DamagedMetaAdvice)
	}
	if err := matchIdentity(props, d.opts.ClusterID, d.opts.NodeID); err != nil {
		return err
	}
	d.metadataDir = props[metadataDirKey]
	d.id = props["directory.id"]
	if d.id == "" {
		return d.writeMeta(path)
	}
	return nil
}

// CheckIdentity returns the error with which OpenDir would refuse the meta.properties of a log dir. It writes nothing.
func CheckIdentity(dir, clusterID string, nodeID int32) error {
	props, err := dirmeta.ReadProperties(filepath.Join(dir, metaFile))
	empty := err == nil && len(props) == 0
	if errors.Is(err, fs.ErrNotExist) || empty {
		return nil
	}
	if err == nil {
		err = matchIdentity(props, clusterID, nodeID)
	}
	if err != nil {
		return fmt.Errorf("log dir %s: %w", dir, err)
	}
	return nil
}

// matchIdentity returns ErrForeignDir unless the properties have version 1 and name this cluster and node.
func matchIdentity(props map[string]string, clusterID string, nodeID int32) error {
	if v := props["version"]; v != "1" {
		return fmt.Errorf("%w: %s has version %q, and only version 1 is supported; %s", ErrForeignDir, metaFile, v, DamagedMetaAdvice)
	}
	if id := props["cluster.id"]; id != clusterID {
		return fmt.Errorf("%w: %s has cluster.id %q, but this cluster is %q; %s",
			ErrForeignDir, metaFile, id, clusterID, DamagedMetaAdvice)
	}
	if id := props["node.id"]; id != strconv.Itoa(int(nodeID)) {
		return fmt.Errorf("%w: %s has node.id %s, but this node is %d; correct node.id or log.dirs, or use an empty log dir; %s",
			ErrForeignDir, metaFile, id, nodeID, DamagedMetaAdvice)
	}
	return nil
}

// writeMeta writes meta.properties for a log dir that has no directory.id, and gives the log dir a new ID.
//
// If the log dir already has partitions, the cluster's metadata may assign them to a former ID, which the caller of OpenDir can
// restore with SetID. In that case the new ID stays in memory, and the file is written without it (d.missingID).
func (d *Dir) writeMeta(path string) error {
	d.id = dirmeta.NewDirectoryID()
	entries, err := os.ReadDir(d.opts.Path)
	if err != nil {
		return err
	}
	isPartitionDir := func(e fs.DirEntry) bool { return NamesPartition(e.Name()) && vfs.IsDir(d.opts.Path, e) }
	d.missingID = slices.ContainsFunc(entries, isPartitionDir)
	return vfs.WriteAtomic(d.disk, path, d.metaFileContent())
}

// MissingID reports whether the log dir has partitions but had no directory.id, because its meta.properties was lost or
// written by an old Kafka. The method ID then returns a new value, which is not stored until SetID is called.
func (d *Dir) MissingID() bool { return d.missingID }

// SetID stores the directory.id of a log dir that had none. Call it before other goroutines use the log dir.
func (d *Dir) SetID(id string) error {
	d.id = id
	d.missingID = false
	return d.space.RetryWithReserve(func() error {
		return vfs.WriteAtomic(d.disk, filepath.Join(d.opts.Path, metaFile), d.metaFileContent())
	})
}

// Holds reports whether the log dir has a directory for that partition with that topic ID.
func (d *Dir) Holds(topic string, partition int32, id [16]byte) bool {
	found, err := dirmeta.ReadTopicID(d.logPath(topicPartition{topic, partition}))
	return err == nil && found == id
}

// metaFileContent returns the content of meta.properties.
func (d *Dir) metaFileContent() []byte {
	b := fmt.Appendf(nil, "version=1\nnode.id=%d\ncluster.id=%s\n", d.opts.NodeID, d.opts.ClusterID)
	if !d.missingID {
		b = fmt.Appendf(b, "directory.id=%s\n", d.id)
	}
	if d.metadataDir != "" {
		b = fmt.Appendf(b, "%s=%s\n", metadataDirKey, d.metadataDir)
	}
	return b
}

// metadataDirKey is Millrace's own property in meta.properties. Kafka ignores it.
const metadataDirKey = "millrace.metadata.log.dir"

// MetadataDir returns the path that SetMetadataDir has stored, or "".
func (d *Dir) MetadataDir() string { return d.metadataDir }

// SetMetadataDir stores which log dir holds the node's metadata log. If that log dir is missing at a later start, for
// example because its disk is not mounted, the node can tell that it is not new. Call SetMetadataDir before other
// goroutines use the log dir.
func (d *Dir) SetMetadataDir(path string) error {
	if d.metadataDir == path {
		return nil
	}
	d.metadataDir = path
	return d.space.RetryWithReserve(func() error {
		return vfs.WriteAtomic(d.disk, filepath.Join(d.opts.Path, metaFile), d.metaFileContent())
	})
}

// A node numbers its starts. startsFile holds the number of the last start that used this log dir, and the directory.id of
// each log dir that this start used:
//
//	7 IDzEhX8TQl2zAWKZ0Xh5Lw Wc0vVh0sQ3yY0nYb1E3h4A
//
// The file reveals a log dir that was restored from an old backup: its number is lower than the one that the node's other
// log dirs or the cluster's metadata have recorded for it.
const startsFile = ".millrace_starts"

// Starts returns the arguments of the last RecordStart, or 0 and nil if the file is missing or corrupt.
func (d *Dir) Starts() (n int64, dirIDs []string) {
	b, err := os.ReadFile(d.StartsFile())
	if err != nil {
		return 0, nil
	}
	fields := strings.Fields(string(b))
	if len(fields) == 0 || b[len(b)-1] != '\n' { // the file is empty or incomplete
		return 0, nil
	}
	if n, err = strconv.ParseInt(fields[0], 10, 64); err != nil {
		return 0, nil
	}
	return n, fields[1:]
}

// RecordStart durably stores n, the number of the node's current start, and the IDs of the log dirs that it uses.
func (d *Dir) RecordStart(n int64, dirIDs []string) error {
	content := fmt.Appendf(nil, "%s\n", strings.Join(append([]string{fmt.Sprint(n)}, dirIDs...), " "))
	return d.space.RetryWithReserve(func() error { return vfs.WriteAtomic(d.disk, d.StartsFile(), content) })
}

// StartsFile returns the path of the file that RecordStart writes. An operator can remove that file to make the node accept
// a log dir that was restored from an old backup.
func (d *Dir) StartsFile() string { return filepath.Join(d.opts.Path, startsFile) }
