package streams

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Status is a condition of the group that a heartbeat response reports. Unlike an error, it leaves the member in the group.
type Status = kmsg.StreamsGroupHeartbeatResponseStatus

// The codes of a Status.
const (
	StaleTopology int8 = iota
	MissingSourceTopics
	IncorrectlyPartitionedTopics
	MissingInternalTopics
	ShutdownApplication
	AssignmentDelayed
	MissingClientTags // since version 1 of the heartbeat
)

// NewStatus returns a Status with a formatted detail.
func NewStatus(code int8, format string, args ...any) *Status {
	return &Status{StatusCode: code, StatusDetail: fmt.Sprintf(format, args...)}
}
