package deadletter

import (
	"slices"
	"strings"

	"millrace/segment/batch"
)

const (
	errorPrefix = "__dlq.errors."
	topicHeader = errorPrefix + "topic"
	// pathHeader is Millrace's own, and only on the dead letter of a dead letter. It lists the topics in which the record
	// has been before the one in topicHeader, separated by commas.
	pathHeader = errorPrefix + "earlier.topics"

	// maxPathTopics limits a chain of dead-letter topics even without a cycle, because each group on each topic copies the record.
	maxPathTopics = 8
	maxPathBytes  = maxPathTopics * 250
)

// pathOf returns the value of pathHeader for the dead letter of a record in a dead-letter topic. It reports false if the
// record has been in the target topic already, or in too many topics.
func pathOf(r *batch.Record, target string) (path string, ok bool) {
	var earlier, last []byte
	for key, value := range r.AllHeaders() {
		switch string(key) {
		case pathHeader:
			earlier = value
		case topicHeader:
			last = value
		}
	}
	if len(earlier)+len(last) > maxPathBytes {
		return "", false
	}
	topics := strings.FieldsFunc(string(earlier)+","+string(last), func(c rune) bool { return c == ',' })
	return strings.Join(topics, ","), len(topics) <= maxPathTopics && !slices.Contains(topics, target)
}
