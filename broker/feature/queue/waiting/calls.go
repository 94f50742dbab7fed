package waiting

import (
	"fmt"

	"millrace/broker/base/extension"
)

// The requests name a topic, and go to the leader of a partition.
var (
	ListCall   = extension.Call[ListQuery, ListAnswer]{Type: 110, Needs: extension.ReadTopic}
	CancelCall = extension.Call[CancelQuery, []Outcome]{
		Type: 111, Needs: extension.DeleteTopic, AuditedAs: "CancelDelayedMessages", Audit: auditCancel,
	}
	PurgeCall = extension.Call[PurgeQuery, PurgeAnswer]{
		Type: 112, Needs: extension.DeleteTopic, AuditedAs: "PurgeTopic", Audit: auditPurge,
	}
)

func auditCancel(x extension.Exchange[CancelQuery, []Outcome]) *extension.Change {
	change := &extension.Change{Type: "TOPIC", Name: x.Name, Code: x.Code}
	if !x.TookEffect || !x.HasQuery {
		return change
	}
	offsets := x.Query.Offsets
	if x.HasAnswer {
		offsets = nil
		for _, o := range x.Answer {
			if o.State == Cancelled {
				offsets = append(offsets, o.Offset)
			}
		}
	}
	if len(offsets) == 0 {
		return nil
	}
	change.Detail = fmt.Sprintf("partition=%d offsets=%v", x.Query.Partition, offsets)
	return change
}

func auditPurge(x extension.Exchange[PurgeQuery, PurgeAnswer]) *extension.Change {
	change := &extension.Change{Type: "TOPIC", Name: x.Name, Code: x.Code}
	if x.TookEffect && x.HasQuery {
		change.Detail = fmt.Sprintf("partition=%d", x.Query.Partition)
		if x.HasAnswer {
			change.Detail += fmt.Sprintf(" start_offset=%d", x.Answer.StartOffset)
		}
	}
	return change
}
