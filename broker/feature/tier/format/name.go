package format

import (
	"crypto/rand"
	"fmt"
	"path"
	"strconv"
	"strings"
)

// Kind says what an object holds.
type Kind string

// The kinds.
const (
	LogKind      Kind = "log"
	PageKind     Kind = "page"
	ManifestKind Kind = "manifest"
	BackupKind   Kind = "backup"
)

// TopicDir returns the directory of a topic's partitions.
func TopicDir(cluster, topicID string) string { return cluster + "/topics/" + topicID + "/" }

// PartitionDir returns the directory of a partition's objects.
func PartitionDir(cluster, topicID string, index int32) string {
	return TopicDir(cluster, topicID) + strconv.Itoa(int(index)) + "/"
}

// NewName returns an unused name in dir that begins with the given numbers, which must not be negative.
func NewName(dir string, kind Kind, key KeyID, numbers ...int64) string {
	for _, n := range numbers {
		dir += fmt.Sprintf("%010d-", n)
	}
	return fmt.Sprintf("%s%s.%s.%s", dir, rand.Text()[:13], kind, key)
}

// Numbers returns the numbers of a name that NewName has made, or nil unless there are n of them.
func Numbers(name string, n int) (numbers []int64) {
	parts := strings.Split(path.Base(name), "-")
	for _, part := range parts[:len(parts)-1] {
		number, err := strconv.ParseInt(part, 10, 64)
		if err != nil {
			return nil
		}
		numbers = append(numbers, number)
	}
	if len(numbers) != n {
		return nil
	}
	return numbers
}

// KeyOf returns the key of the named object.
func KeyOf(name string) KeyID { return KeyID(name[strings.LastIndexByte(name, '.')+1:]) }

// Origin is the directory and the key of some objects. It is empty if they differ.
type Origin string

// OriginOf returns that of the named object.
func OriginOf(name string) Origin { return NewOrigin(path.Dir(name)+"/", KeyOf(name)) }

// NewOrigin returns that of the objects that are written to dir with a key.
func NewOrigin(dir string, key KeyID) Origin { return Origin(dir + string(key)) }
