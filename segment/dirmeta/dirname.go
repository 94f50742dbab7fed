package dirmeta

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

const (
	maxNameBytes = 255 // the file system's limit for a file name

	deleteSuffix = "-delete"
	futureSuffix = "-future"
	orphanInfix  = ".orphan-"
)

var (
	futureNamePattern    = regexp.MustCompile(`^.+-(\d+)\.[0-9a-f]{32}` + futureSuffix + `$`)
	deletedNamePattern   = regexp.MustCompile(`\.[0-9a-f]{32}` + deleteSuffix + `$`)
	partitionFilePattern = regexp.MustCompile(`^(\d{20}\.|prepared\.\d+\.|leader-epoch-checkpoint|partition\.metadata)`)
)

// ParsePartition splits TOPIC-PARTITION, the name of a partition's directory. ok is false for any other name. A result of
// OrphanName also ends in a hyphen and a number, but that number is a timestamp, which is too large for a partition.
func ParsePartition(name string) (topic string, partition int32, ok bool) {
	i := strings.LastIndexByte(name, '-')
	if i <= 0 {
		return "", 0, false
	}
	p, err := strconv.ParseInt(name[i+1:], 10, 32)
	if err != nil || p < 0 || strconv.FormatInt(p, 10) != name[i+1:] { // the last term refuses "+1" and "01"
		return "", 0, false
	}
	return name[:i], int32(p), true
}

// IsPartitionFile reports whether a file belongs in a partition directory. Its name then begins with an offset of 20 digits, as
// that of a segment or an index does, or with prepared.N., leader-epoch-checkpoint or partition.metadata.
func IsPartitionFile(name string) bool { return partitionFilePattern.MatchString(name) }

// FutureName returns a new, unique name for a future log: the copy of a partition that is being moved into a log dir.
func FutureName(topic string, partition int32) string {
	return withSuffix(topic, fmt.Sprintf("-%d.%s%s", partition, randomID(), futureSuffix))
}

// ParseFuture returns the partition number in the name of a future log. ok is false for any other name.
func ParseFuture(name string) (partition int32, ok bool) {
	m := futureNamePattern.FindStringSubmatch(name)
	if m == nil {
		return 0, false
	}
	p, err := strconv.ParseInt(m[1], 10, 32)
	return int32(p), err == nil
}

// DeletedName returns NAME.RANDOM-delete, a new, unique name that marks a directory as deleted.
func DeletedName(name string) string { return withSuffix(name, "."+randomID()+deleteSuffix) }

// IsDeleted reports whether name has the form of a result of DeletedName. It requires the random ID as well as the suffix
// -delete, so that a directory that an operator has named orders-0.do-not-delete is left alone.
func IsDeleted(name string) bool { return deletedNamePattern.MatchString(name) }

// OrphanName returns NAME.orphan-NANOS, the name under which a partition directory is set aside. nanos is the Unix time in
// nanoseconds. If the result would be too long, the topic is shortened and the partition number is kept.
func OrphanName(name string, nanos int64) string {
	i := max(strings.LastIndexByte(name, '-'), 0) // name[i:] is "-PARTITION"
	return withSuffix(name[:i], fmt.Sprintf("%s%s%d", name[i:], orphanInfix, nanos))
}

// withSuffix appends suffix to as much of name as fits into a file name.
func withSuffix(name, suffix string) string {
	return name[:min(len(name), maxNameBytes-len(suffix))] + suffix
}

func randomID() string {
	var id [16]byte
	_, _ = rand.Read(id[:]) // never fails
	return hex.EncodeToString(id[:])
}
