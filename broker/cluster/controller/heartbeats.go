package controller

import (
	"maps"
	"slices"
	"sync"
	"time"

	"millrace/replication/election"
	"millrace/replication/isr"
)

// heartbeats holds what passes between the brokers' heartbeats and the term, so that neither a heartbeat nor the report of
// a closed port has to wait for a commit. Its lock is never held across I/O. The zero value is empty.
type heartbeats struct {
	mu      sync.Mutex
	latest  map[isr.BrokerID]arrival // the heartbeats that the term has not been told about, or that still wait
	queries map[isr.BrokerID]map[election.PartitionID]election.LogQuery
	// refusals has an element for each refused connection that the term has not been told about and that no heartbeat
	// has followed, in their order.
	refusals []isr.Member
}

// arrival is the latest heartbeat of a broker.
type arrival struct {
	heartbeat election.Heartbeat
	at        time.Duration
	waiting   int // heartbeats that wait for a commit; their sender cannot send another
}

// arrive records a heartbeat. waiting is 1 when it begins to wait for a commit, which keeps the broker's session alive,
// -1 when that wait ends, and otherwise 0.
func (h *heartbeats) arrive(heartbeat election.Heartbeat, now time.Duration, waiting int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.latest == nil {
		h.latest = map[isr.BrokerID]arrival{}
	}
	old, known := h.latest[heartbeat.ID]
	if known && old.heartbeat.Epoch > heartbeat.Epoch {
		heartbeat, now = old.heartbeat, old.at
	}
	h.latest[heartbeat.ID] = arrival{heartbeat, now, old.waiting + waiting}
	h.refusals = slices.DeleteFunc(h.refusals, func(m isr.Member) bool { return m.ID == heartbeat.ID && m.Epoch == heartbeat.Epoch })
}

// addRefusal ignores the refusal while a heartbeat of the broker waits, because that heartbeat could unfence it again.
func (h *heartbeats) addRefusal(broker isr.Member) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.latest[broker.ID].waiting == 0 {
		h.refusals = append(h.refusals, broker)
	}
}

func (h *heartbeats) takeRefusals() (refusals []isr.Member) {
	h.mu.Lock()
	defer h.mu.Unlock()
	refusals, h.refusals = h.refusals, nil
	return refusals
}

// eachRenewal calls renew for each broker that has shown to be alive since the last call.
func (h *heartbeats) eachRenewal(now time.Duration, renew func(heartbeat election.Heartbeat, at time.Duration)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for id, a := range h.latest {
		if a.waiting > 0 {
			renew(a.heartbeat, now)
		} else {
			renew(a.heartbeat, a.at)
			delete(h.latest, id)
		}
	}
}

// addQueries keeps the latest query for each replica until its broker's next heartbeat.
func (h *heartbeats) addQueries(queries []election.LogQuery) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, q := range queries {
		if h.queries == nil {
			h.queries = map[isr.BrokerID]map[election.PartitionID]election.LogQuery{}
		}
		if h.queries[q.Broker] == nil {
			h.queries[q.Broker] = map[election.PartitionID]election.LogQuery{}
		}
		h.queries[q.Broker][q.Partition] = q
	}
}

func (h *heartbeats) takeQueries(broker isr.BrokerID) (queries []election.LogQuery) {
	h.mu.Lock()
	defer h.mu.Unlock()
	queries = slices.Collect(maps.Values(h.queries[broker]))
	delete(h.queries, broker)
	return queries
}

// forgetTerm drops what would be out of date in this node's next term.
func (h *heartbeats) forgetTerm() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.queries, h.refusals = nil, nil
	maps.DeleteFunc(h.latest, func(_ isr.BrokerID, a arrival) bool { return a.waiting == 0 })
}
