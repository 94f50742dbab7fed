package sharestate

import (
	"encoding/base64"
	"strconv"
	"strings"
)

// Key names a share partition: one topic partition as one share group consumes it.
type Key struct {
	Group     string
	TopicID   [16]byte
	Partition int32
}

// String returns the key as FindCoordinator spells it, GROUP:TOPIC_ID:PARTITION. Its hash selects the coordinator.
func (k Key) String() string {
	return k.Group + ":" + base64.RawURLEncoding.EncodeToString(k.TopicID[:]) + ":" + strconv.Itoa(int(k.Partition))
}

// ParseKey is the inverse of Key.String. The group ID may contain colons.
func ParseKey(s string) (k Key, ok bool) {
	fields := strings.Split(s, ":")
	n := len(fields)
	if n < 3 {
		return k, false
	}
	id, idErr := base64.RawURLEncoding.DecodeString(fields[n-2])
	partition, partitionErr := strconv.ParseInt(fields[n-1], 10, 32)
	k.Group, k.Partition = strings.Join(fields[:n-2], ":"), int32(partition)
	copy(k.TopicID[:], id)
	return k, idErr == nil && partitionErr == nil && len(id) == len(k.TopicID) && strings.TrimSpace(k.Group) != ""
}
