package dirmeta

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
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"millrace/segment/vfs"
)

const (
	lockFile = ".lock"
	// PartitionFile is the file in each partition directory that holds the topic ID.
	PartitionFile = "partition.metadata"
)

var (
	// ErrLocked means that another process, or this one through another path, has locked the log dir.
	ErrLocked = errors.New("in use by another process, which holds its .lock file")
	// ErrCorrupt means that a PartitionFile holds no valid topic ID.
	ErrCorrupt = errors.New("corrupt topic ID")
)

// lockTimeout is how long Lock waits for a lock that may still belong to a killed process. The kernel releases such a lock
// only when the process's last asynchronous writes have completed (see uring.New). Those writes thus cannot overwrite the
// data of the next process.
const lockTimeout = 3 * time.Second

// Lock locks a log dir until the returned file is closed. It returns ErrLocked if the log dir is in use.
// It takes two locks on the same file: a flock, and then the fcntl lock that keeps Apache Kafka out.
func Lock(dir string) (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(dir, lockFile), os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return nil, err
	}
	err = flockWithRetry(f)
	if err == nil {
		err = lockAsKafka(f)
	}
	if err != nil {
		f.Close()
		if errors.Is(err, unix.EWOULDBLOCK) {
			return nil, ErrLocked
		}
		return nil, fmt.Errorf("lock: %w", err)
	}
	return f, nil
}

// flockWithRetry takes an exclusive flock on f. It returns EWOULDBLOCK if the lock is still held after lockTimeout.
func flockWithRetry(f *os.File) error {
	deadline := time.Now().Add(lockTimeout)
	for {
		err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if !errors.Is(err, unix.EWOULDBLOCK) || time.Now().After(deadline) {
			return err
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// lockAsKafka takes an fcntl lock, which is the kind that Java uses. An fcntl lock and a flock do not exclude each other,
// so with the flock alone Apache Kafka could run on the same log dir. It returns EWOULDBLOCK if the lock is held.
func lockAsKafka(f *os.File) error {
	err := unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_WRLCK})
	switch {
	case errors.Is(err, unix.EACCES): // fcntl may report a held lock as either EACCES or EWOULDBLOCK
		return unix.EWOULDBLOCK
	case errors.Is(err, unix.EINVAL), errors.Is(err, unix.ENOLCK), errors.Is(err, unix.ENOTSUP):
		return nil // the file system has no such locks
	}
	return err
}

// IsLocked reports whether Millrace or Kafka has locked a log dir, without taking the lock. It returns an error if the
// lock file exists but cannot be read or written, in which case Lock would fail too.
func IsLocked(dir string) (bool, error) {
	path := filepath.Join(dir, lockFile)
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer f.Close()
	// Millrace and Kafka both hold an fcntl lock. F_OFD_GETLK sets the type to F_UNLCK if no other lock is in the way.
	// If the call fails, as on a file system without such locks, the log dir counts as not locked.
	lock := unix.Flock_t{Type: unix.F_WRLCK}
	locked := unix.FcntlFlock(f.Fd(), unix.F_OFD_GETLK, &lock) == nil && lock.Type != unix.F_UNLCK
	if err := unix.Access(path, unix.W_OK); err != nil {
		return locked, &fs.PathError{Op: "write", Path: path, Err: err}
	}
	return locked, nil
}

// NewDirectoryID returns a random UUID in Kafka's encoding. It avoids a leading '-', which would look like a
// command-line option.
func NewDirectoryID() string {
	for {
		var u [16]byte
		_, _ = rand.Read(u[:])  // never fails
		u[6] = u[6]&0x0f | 0x40 // UUID version 4
		u[8] = u[8]&0x3f | 0x80 // the variant of RFC 4122
		if id := base64.RawURLEncoding.EncodeToString(u[:]); id[0] != '-' {
			return id
		}
	}
}

// ReadProperties reads a Java properties file of key=value lines, such as meta.properties. Lines that begin with # or !
// are comments. The only escape that it decodes is \: in a value.
func ReadProperties(path string) (map[string]string, error) {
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

// EnsureTopicID checks that a partition directory has the given topic ID. If it has none, EnsureTopicID writes the
// PartitionFile without syncing it.
func EnsureTopicID(disk vfs.FS, dir string, topicID [16]byte) error {
	path := filepath.Join(dir, PartitionFile)
	id := base64.RawURLEncoding.EncodeToString(topicID[:])
	content := []byte("version: 0\ntopic_id: " + id)
	const syncNow = false // the file is synced later, with the first segment
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return vfs.Create(disk, path, content, syncNow)
	}
	if err != nil {
		return err
	}
	if len(bytes.Trim(b, "\x00")) == 0 {
		// A power loss before the file was first synced leaves it empty or zeroed, so this counts as having no ID.
		return vfs.Replace(disk, path, content, syncNow)
	}
	found := topicIDIn(b)
	raw, err := base64.RawURLEncoding.DecodeString(found)
	if err != nil || !bytes.Equal(raw, topicID[:]) {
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

// ReadTopicID reads the topic ID of a partition directory.
func ReadTopicID(dir string) (id [16]byte, err error) {
	b, err := os.ReadFile(filepath.Join(dir, PartitionFile))
	if err != nil {
		return id, err
	}
	raw, err := base64.RawURLEncoding.DecodeString(topicIDIn(b))
	if err != nil || len(raw) != len(id) {
		return id, fmt.Errorf("%w: %s in %s", ErrCorrupt, PartitionFile, dir)
	}
	return [16]byte(raw), nil
}

// CorruptTopicID reports whether found is id with one to four bytes changed. Two random IDs have hardly a byte in common, so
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
