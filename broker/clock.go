package broker

import (
	"encoding/json"

	"millrace/broker/cluster/clock"
	"millrace/broker/meta"
)

// heartbeatClock implements cluster.Clock.
type heartbeatClock struct {
	*clock.Clock
	store *meta.Store
}

func (c heartbeatClock) Report() (json.RawMessage, func(json.RawMessage)) {
	report, answered := c.Clock.Report()
	text, _ := json.Marshal(report) // it has only numbers
	return text, func(answer json.RawMessage) {
		var verdict *clock.Verdict
		if answer == nil || json.Unmarshal(answer, &verdict) == nil {
			answered(verdict)
		}
	}
}

func (c heartbeatClock) Compare(broker int32, text json.RawMessage) json.RawMessage {
	im := c.store.Image()
	e := clock.Electorate{Self: im.NodeID, Size: len(im.Brokers), Single: c.store.Alone(), Session: im.Config.Cluster.SessionTimeout}
	if !im.HasBroker(im.NodeID) {
		e.Size++
	}
	var report clock.Report
	var verdict clock.Verdict
	if im.HasBroker(broker) && json.Unmarshal(text, &report) == nil {
		verdict = c.Clock.Compare(broker, report, e)
	}
	answer, _ := json.Marshal(verdict) // it has only numbers and a string
	return answer
}

// ClockStatus says whether the node's wall clock is trusted, and how far it is from the cluster's time. It does not block.
func (b *Broker) ClockStatus() clock.Status { return b.clock.Status() }
