package meta

import (
	"fmt"
	"strings"
)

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

func hasCollisionChars(name string) bool { return strings.ContainsAny(name, "._") }

func unifyCollisionChars(name string) string { return strings.ReplaceAll(name, ".", "_") }
