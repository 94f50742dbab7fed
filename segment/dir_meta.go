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

// lockTimeout is how long the lock may be held yet by a process that was killed: until the kernel has done with its last writes,
// which would go over what the next one writes (uring.New).
const lockTimeout = 3 * time.Second

// lockDir takes the dir for this process.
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

// lockAsKafka takes the other kind of lock that a file can have, which is Java's. The two do not see each other: Apache Kafka would
// run on the same log.
func lockAsKafka(f *os.File) error {
	err := unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_WRLCK})
	switch {
	case errors.Is(err, unix.EACCES):
		return unix.EWOULDBLOCK
	case errors.Is(err, unix.EINVAL), errors.Is(err, unix.ENOLCK), errors.Is(err, unix.ENOTSUP):
		return nil // a file system without them
	}
	return err
}

// checkMeta compares meta.properties with who we are, or writes it for a new dir.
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
		return fmt.Errorf("%w: %s has version %q, this is for version 1", ErrForeignDir, metaFile, v)
	}
	if id := props["cluster.id"]; id != d.opts.ClusterID {
		return fmt.Errorf("%w: by its %s it is of cluster %q, this is %q", ErrForeignDir, metaFile, id, d.opts.ClusterID)
	}
	if id := props["node.id"]; id != strconv.Itoa(int(d.opts.NodeID)) {
		return fmt.Errorf("%w: by its %s it is of node %s, this is %d", ErrForeignDir, metaFile, id, d.opts.NodeID)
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

// MissingID says that the dir has partitions and had no directory.id: its meta.properties was lost, or is of a Kafka that knew
// none. ID is a new one then, and is not written down before Name is called.
func (d *Dir) MissingID() bool { return d.missingID }

// SetID has a nameless dir known by an id from now on. Call it before the dir is used by others.
func (d *Dir) SetID(id string) error {
	d.id, d.missingID = id, false
	return d.space.RetryWithReserve(func() error { return vfs.WriteAtomic(d.disk, filepath.Join(d.opts.Path, metaFile), d.meta()) })
}

// Holds says whether there is a directory of that partition, of the topic with that id.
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

// metadataDirKey is a property of our own in meta.properties; Kafka passes over it.
const metadataDirKey = "millrace.metadata.log.dir"

// MetadataDir is what NoteMetadataDir has written, "" if it was never called for this dir.
func (d *Dir) MetadataDir() string { return d.metadataDir }

// SetMetadataDir writes down in which log dir the node has its metadata log. Where that one is missing at a start, its disk not
// mounted, this dir tells that there was one. Call it before the dir is used by others.
func (d *Dir) SetMetadataDir(path string) error {
	if d.metadataDir == path {
		return nil
	}
	d.metadataDir = path
	return d.space.RetryWithReserve(func() error { return vfs.WriteAtomic(d.disk, filepath.Join(d.opts.Path, metaFile), d.meta()) })
}

// newDirectoryID is a random UUID in Kafka's form. Ids that begin with '-' would be taken for options.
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
			return nil, fmt.Errorf("%s: line %q", path, line)
		}
		props[strings.TrimSpace(key)] = strings.ReplaceAll(strings.TrimSpace(value), `\:`, ":")
	}
	return props, in.Err()
}

// checkPartitionMeta compares partition.metadata with the topic id, or writes it.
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
		return vfs.Create(l.dir.disk, path, content, false) // made durable with the first segment
	}
	if err != nil {
		return err
	}
	if len(bytes.Trim(b, "\x00")) == 0 {
		return vfs.Replace(l.dir.disk, path, content, false) // an empty file, or one of zeros, is what a power cut before that leaves
	}
	if found := topicIDIn(b); found != id {
		return fmt.Errorf("%s: belongs to topic id %q, this is %q", path, found, id)
	}
	return nil
}

// topicIDIn is the topic id in the content of a partition.metadata file, "" if there is none.
func topicIDIn(b []byte) (id string) {
	for line := range strings.Lines(string(b)) {
		if v, ok := strings.CutPrefix(strings.TrimSpace(line), "topic_id:"); ok {
			id = strings.TrimSpace(v)
		}
	}
	return id
}

// readTopicID reads the topic id a partition's directory belongs to.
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

// CorruptTopicID says that what a directory gives as its topic id is the given one with a few bits or characters changed. Of two
// random ids hardly a byte is the same.
func CorruptTopicID(found, id [16]byte) bool {
	wrong := 0
	for i := range id {
		if found[i] != id[i] {
			wrong++
		}
	}
	return wrong > 0 && wrong <= len(id)/4
}

// startsFile says how many starts of the node a log dir has seen, and by their directory.id which log dirs have seen that one:
//
//	7 IDzEhX8TQl2zAWKZ0Xh5Lw Wc0vVh0sQ3yY0nYb1E3h4A
//
// An older copy of one dir, put back beside the others, has fewer than they say it should.
const startsFile = ".millrace_starts"

// Starts reads what NoteStart has written last; 0 if that is not there, or damaged.
func (d *Dir) Starts() (n int64, beside []string) {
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

// RecordStart notes that the dir sees start n of the node, beside others. It is on the disk when it returns.
func (d *Dir) RecordStart(n int64, beside []string) error {
	content := fmt.Appendf(nil, "%s\n", strings.Join(append([]string{fmt.Sprint(n)}, beside...), " "))
	return d.space.RetryWithReserve(func() error { return vfs.WriteAtomic(d.disk, d.StartsFile(), content) })
}

// StartsFile is where it is noted. Without it the dir is taken as it is.
func (d *Dir) StartsFile() string { return filepath.Join(d.opts.Path, startsFile) }
