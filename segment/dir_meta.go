package segment

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"millrace/segment/vfs"
)

// Files in a log dir, named as Kafka names them.
const (
	lockFile          = ".lock"
	metaFile          = "meta.properties"
	recoveryPointFile = "recovery-point-offset-checkpoint"
	startOffsetFile   = "log-start-offset-checkpoint"
	cleanShutdownFile = ".kafka_cleanshutdown"
	manifestFile      = ".millrace_stopped"

	partitionMetaFile = "partition.metadata" // in each partition's directory
)

// lockTimeout is how long a start waits for the lock of a killed process. The kernel releases that lock only after the
// process's last writes, which could otherwise overwrite new data (see uring.New).
const lockTimeout = 3 * time.Second

// lockDir locks the log dir for this process.
func lockDir(dir string) (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(dir, lockFile), os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return nil, err
	}
	for end := time.Now().Add(lockTimeout); ; time.Sleep(5 * time.Millisecond) {
		if err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); !errors.Is(err, unix.EWOULDBLOCK) || time.Now().After(end) {
			break
		}
	}
	if err == nil {
		err = lockAsKafka(f)
	}
	if err != nil {
		f.Close()
		if errors.Is(err, unix.EWOULDBLOCK) {
			return nil, ErrDirInUse
		}
		return nil, fmt.Errorf("lock: %w", err)
	}
	return f, nil
}

// lockAsKafka also takes an fcntl lock, which is the kind that Java uses. The two kinds do not exclude each other, so
// without it Apache Kafka could run on the same log dir.
func lockAsKafka(f *os.File) error {
	err := unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_WRLCK})
	switch {
	case errors.Is(err, unix.EACCES):
		return unix.EWOULDBLOCK
	case errors.Is(err, unix.EINVAL), errors.Is(err, unix.ENOLCK), errors.Is(err, unix.ENOTSUP):
		return nil // the file system has no such locks
	}
	return err
}

// checkMeta checks that meta.properties names this node and cluster, or writes the file for a new log dir.
func (d *Dir) checkMeta() error {
	path := filepath.Join(d.opts.Path, metaFile)
	props, err := readProperties(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(props) == 0 {
		return d.writeMeta(path)
	}
	if err != nil {
		return err
	}
	if v := props["version"]; v != "1" {
		return fmt.Errorf("%w: %s has version %q, and only version 1 is supported", ErrForeignDir, metaFile, v)
	}
	if id := props["cluster.id"]; id != d.opts.ClusterID {
		return fmt.Errorf("%w: %s has cluster.id %q, but this cluster is %q", ErrForeignDir, metaFile, id, d.opts.ClusterID)
	}
	if id := props["node.id"]; id != strconv.Itoa(int(d.opts.NodeID)) {
		return fmt.Errorf("%w: %s has node.id %s, but this node is %d", ErrForeignDir, metaFile, id, d.opts.NodeID)
	}
	d.metadataDir = props[metadataDirKey]
	d.id = props["directory.id"]
	if d.id == "" {
		return d.writeMeta(path)
	}
	return nil
}

func (d *Dir) writeMeta(path string) error {
	id, err := newDirectoryID()
	if err != nil {
		return err
	}
	d.id = id
	entries, err := os.ReadDir(d.opts.Path)
	if err != nil {
		return err
	}
	d.missingID = slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return NamesPartition(e.Name()) && vfs.IsDir(d.opts.Path, e) })
	return vfs.WriteAtomic(d.disk, path, d.meta())
}

// MissingID reports whether the log dir has partitions but had no directory.id, because its meta.properties was lost or
// written by an old Kafka. ID then returns a new ID, which is not stored until SetID is called.
func (d *Dir) MissingID() bool { return d.missingID }

// SetID stores the directory.id of a log dir that had none. Call it before other goroutines use the log dir.
func (d *Dir) SetID(id string) error {
	d.id, d.missingID = id, false
	return d.space.RetryWithReserve(func() error { return vfs.WriteAtomic(d.disk, filepath.Join(d.opts.Path, metaFile), d.meta()) })
}

// Holds reports whether the log dir has a directory for that partition with that topic ID.
func (d *Dir) Holds(topic string, partition int32, id [16]byte) bool {
	found, err := readTopicID(d.logPath(topicPartition{topic, partition}))
	return err == nil && found == id
}

func (d *Dir) meta() []byte {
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
	return d.space.RetryWithReserve(func() error { return vfs.WriteAtomic(d.disk, filepath.Join(d.opts.Path, metaFile), d.meta()) })
}

// newDirectoryID returns a random UUID in Kafka's encoding. It avoids a leading '-', which tools would take for an
// option.
func newDirectoryID() (string, error) {
	for {
		var u [16]byte
		if _, err := rand.Read(u[:]); err != nil {
			return "", err
		}
		u[6] = u[6]&0x0f | 0x40
		u[8] = u[8]&0x3f | 0x80
		if id := base64.RawURLEncoding.EncodeToString(u[:]); id[0] != '-' {
			return id, nil
		}
	}
}

// readProperties reads a file of key=value lines.
func readProperties(path string) (map[string]string, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	props := map[string]string{}
	in := bufio.NewScanner(f)
	for in.Scan() {
		line := strings.TrimSpace(in.Text())
		if line == "" || line[0] == '#' || line[0] == '!' {
			continue
		}
		key, value, ok := strings.Cut(line, "=")
		if !ok {
			return nil, fmt.Errorf("%s: invalid line %q", path, line)
		}
		props[strings.TrimSpace(key)] = strings.ReplaceAll(strings.TrimSpace(value), `\:`, ":")
	}
	return props, in.Err()
}

// checkPartitionMeta checks that partition.metadata has the log's topic ID, or writes the file.
func (l *Log) checkPartitionMeta() error {
	err := l.verifyOrWritePartitionMeta()
	if err == nil {
		l.directory.metadataCtimeNs = mtimeNs(filepath.Join(l.path, partitionMetaFile))
	}
	return err
}

func (l *Log) verifyOrWritePartitionMeta() error {
	path := filepath.Join(l.path, partitionMetaFile)
	id := base64.RawURLEncoding.EncodeToString(l.opts.TopicID[:])
	content := []byte("version: 0\ntopic_id: " + id)
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return vfs.Create(l.dir.disk, path, content, false) // synced with the first segment
	}
	if err != nil {
		return err
	}
	if len(bytes.Trim(b, "\x00")) == 0 {
		return vfs.Replace(l.dir.disk, path, content, false) // a power loss before that sync leaves an empty or zeroed file
	}
	if found := topicIDIn(b); found != id {
		return fmt.Errorf("%s: has topic ID %q, expected %q", path, found, id)
	}
	return nil
}

// topicIDIn returns the topic ID in the content of a partition.metadata file, or "".
func topicIDIn(b []byte) (id string) {
	for line := range strings.Lines(string(b)) {
		if v, ok := strings.CutPrefix(strings.TrimSpace(line), "topic_id:"); ok {
			id = strings.TrimSpace(v)
		}
	}
	return id
}

// readTopicID reads the topic ID of a partition directory.
func readTopicID(dir string) (id [16]byte, err error) {
	b, err := os.ReadFile(filepath.Join(dir, partitionMetaFile))
	if err != nil {
		return id, err
	}
	raw, err := base64.RawURLEncoding.DecodeString(topicIDIn(b))
	if err != nil || len(raw) != len(id) {
		return id, fmt.Errorf("%w: %s in %s", ErrCorrupt, partitionMetaFile, dir)
	}
	return [16]byte(raw), nil
}

// CorruptTopicID reports whether found is id with a few bytes changed. Two random IDs have hardly a byte in common, so
// such a difference means corruption rather than another topic.
func CorruptTopicID(found, id [16]byte) bool {
	wrong := 0
	for i := range id {
		if found[i] != id[i] {
			wrong++
		}
	}
	return wrong > 0 && wrong <= len(id)/4
}

// startsFile holds the number of the node's last start, and the directory.id of each log dir that took part in it:
//
//	7 IDzEhX8TQl2zAWKZ0Xh5Lw Wc0vVh0sQ3yY0nYb1E3h4A
//
// An old copy of one log dir, restored next to the others, is recognized by its lower number.
const startsFile = ".millrace_starts"

// Starts returns what RecordStart has stored last, or 0 if the file is missing or corrupt.
func (d *Dir) Starts() (n int64, others []string) {
	b, err := os.ReadFile(d.StartsFile())
	if err != nil {
		return 0, nil
	}
	fields := strings.Fields(string(b))
	if len(fields) == 0 || b[len(b)-1] != '\n' {
		return 0, nil
	}
	if n, err = strconv.ParseInt(fields[0], 10, 64); err != nil {
		return 0, nil
	}
	return n, fields[1:]
}

// RecordStart durably stores that this is start n of the node, and the IDs of the log dirs that take part in it.
func (d *Dir) RecordStart(n int64, others []string) error {
	content := fmt.Appendf(nil, "%s\n", strings.Join(append([]string{fmt.Sprint(n)}, others...), " "))
	return d.space.RetryWithReserve(func() error { return vfs.WriteAtomic(d.disk, d.StartsFile(), content) })
}

// StartsFile returns the path of the file that RecordStart writes. A log dir without that file is accepted as it is.
func (d *Dir) StartsFile() string { return filepath.Join(d.opts.Path, startsFile) }
