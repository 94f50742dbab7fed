package broker

import (
	"encoding/json"
	"time"

	"millrace/broker/cluster/clock"
	"millrace/broker/http"
	"millrace/broker/meta"
	"millrace/broker/metrics/condition"
	"millrace/replication/isr"
	"millrace/segment"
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

// mayDelete reports whether this broker may delete data by a policy. One that has lost the controller may not, because
// the policy may have changed.
func (b *Broker) mayDelete() bool { return b.serving.Load() && b.client.IsCurrent() }

// expiryMs returns the time by which coordinators and compaction delete, or 0 while they may not.
func (b *Broker) expiryMs() int64 {
	if !b.mayDelete() {
		return 0
	}
	return b.clock.ExpiryMs()
}

// mustFreeSpace reports whether retention goes on in a log dir without a controller. Full disks keep a controller from being
// elected, so waiting for one would never end. No broker may know of newer metadata, and most must be in reach.
func (b *Broker) mustFreeSpace(d *segment.Dir) bool {
	if !b.serving.Load() || b.client.Standing() != isr.Unconfirmed {
		return false
	}
	return d.Full() || d == b.metadata && b.meta.Quorum().NoSpace() != nil
}

// retentionScope leaves the deletion by age to a partition's leader, whose log start offset the followers adopt.
func (b *Broker) retentionScope(l *segment.Log) segment.RetentionScope {
	if !b.mayDelete() && !b.mustFreeSpace(l.Dir()) {
		return segment.RetentionSuspended
	}
	if p := b.replicas.Partition(l.Topic(), l.Partition()); p == nil || p.Log() != l || p.Role() != isr.Leader {
		return segment.RetentionBySize
	}
	return segment.RetentionBySizeAndAge
}

func clockMetrics(read func() clock.Status) []http.Metric {
	return []http.Metric{
		{
			Name: "clock_offset_seconds", Help: "How far the system clock is ahead of the cluster's time.", Kind: http.Gauge,
			Read: func(emit func(float64, ...string)) { emit(read().Offset.Seconds()) },
		},
		http.Value("clock_untrusted", "1 if the system clock has jumped or differs from those of other nodes.", http.Gauge, func() int64 {
			if trust := read().Trust; trust == clock.Wrong || trust == clock.Disputed {
				return 1
			}
			return 0
		}),
	}
}

// checkClock adds a warning, because the other nodes make up for a wrong clock.
func checkClock(l *condition.List, s clock.Status) {
	switch s.Trust {
	case clock.Wrong:
		l.Add(condition.New(condition.Warning, condition.ClockWrong, "the system clock is off by %v, and is not used; correct it", s.Offset.Round(time.Second)))
	case clock.Disputed:
		l.Add(condition.New(condition.Warning, condition.ClockWrong,
			"the nodes' clocks differ, and no majority agrees; this one is %v from the time in use; correct the wrong ones", s.Offset.Round(time.Second)))
	}
}

// ClockStatus says whether the node's wall clock is trusted, and how far it is from the cluster's time. It does not block.
func (b *Broker) ClockStatus() clock.Status { return b.clock.Status() }
