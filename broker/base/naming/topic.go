package naming

import (
	"fmt"
	"strings"
)

// The internal topics.
const (
	ConsumerOffsets  = "__consumer_offsets"
	TransactionState = "__transaction_state"
	ShareGroupState  = "__share_group_state"
	// AuditLog holds the audit events. Only brokers write to it.
	AuditLog = "__audit_log"
	// ClusterMetadata is the name of the metadata log. It is not a topic: clients can neither create nor read it.
	ClusterMetadata = "__cluster_metadata"
)

// IsInternal reports whether name is an internal topic.
func IsInternal(name string) bool {
	return name == ConsumerOffsets || name == TransactionState || name == ShareGroupState || name == AuditLog
}

// Schemas is the topic of a schema registry. It is an ordinary topic unless the cluster has its own registry, because users may run
// another one on it.
const Schemas = "_schemas"

// IsUserTopic reports whether a topic holds the records of applications. Counts, plans and rankings leave the others out or sum them up,
// because their many partitions would hide the user's. Reports of ill health name every topic.
func IsUserTopic(name string) bool { return !IsInternal(name) && name != Schemas }

// MaxTopicName is the maximum length of a topic name, in bytes. It leaves room for the partition number in a directory
// name of 255 bytes.
const MaxTopicName = 249

// ValidateTopicName returns an error, with Kafka's message, if name is not a legal topic name.
func ValidateTopicName(name string) error {
	switch {
	case name == "":
		return fmt.Errorf("Topic name is invalid: the empty string is not allowed")
	case name == ".":
		return fmt.Errorf("Topic name is invalid: '.' is not allowed")
	case name == "..":
		return fmt.Errorf("Topic name is invalid: '..' is not allowed")
	case len(name) > MaxTopicName:
		return fmt.Errorf("Topic name is invalid: the length of '%s' is longer than the max allowed length %d", name, MaxTopicName)
	}
	for i := range len(name) {
		if !isTopicChar(name[i]) {
			return fmt.Errorf("Topic name is invalid: '%s' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'", name)
		}
	}
	return nil
}

func isTopicChar(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || c == '.' || c == '_' || c == '-'
}

// RedrivePrefix, followed by the name of a dead-letter topic, names the group whose offsets say which of its dead letters have been
// sent back or discarded.
const RedrivePrefix = "millrace-redrive."

// IsRedriveGroup reports whether a group is part of a dead-letter topic. Lists, counts and lag leave such groups out.
func IsRedriveGroup(id string) bool { return strings.HasPrefix(id, RedrivePrefix) }
