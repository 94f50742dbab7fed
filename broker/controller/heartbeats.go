package controller

import (
	"maps"
	"sync"
	"time"

	"millrace/replication/election"
	"millrace/replication/isr"
)

// heartbeats holds what passes between the brokers' heartbeats and the term, so that a heartbeat does not have to wait
// for a commit. Its lock is never held across I/O. The zero value is empty.
type heartbeats struct {
	mu         sync.Mutex
	arrived    map[isr.Member]time.Duration   // the latest heartbeat that the term has not been told about
	waiting    map[isr.Member]int             // heartbeats that wait for a commit; their senders cannot send another
	unwritable map[isr.Member][]election.UUID // from the latest heartbeat; the slices are never changed
	queries    map[isr.BrokerID]map[election.PartitionID]election.LogQuery
}

func (h *heartbeats) arrive(broker isr.Member, now time.Duration, unwritable []election.UUID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.arrived == nil {
		h.arrived, h.waiting, h.unwritable = map[isr.Member]time.Duration{}, map[isr.Member]int{}, map[isr.Member][]election.UUID{}
	}
	h.arrived[broker] = now
	if len(unwritable) > 0 {
		h.unwritable[broker] = unwritable
	} else {
		delete(h.unwritable, broker)
	}
}

// startWaiting keeps the session of a broker alive until stopWaiting. It must follow arrive.
func (h *heartbeats) startWaiting(broker isr.Member) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.waiting[broker]++
}

func (h *heartbeats) stopWaiting(broker isr.Member, now time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.arrived[broker] = now
	if h.waiting[broker]--; h.waiting[broker] == 0 {
		delete(h.waiting, broker)
	}
}

// eachRenewal calls renew for each broker that has shown to be alive since the last call.
func (h *heartbeats) eachRenewal(now time.Duration, renew func(broker isr.Member, at time.Duration)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for broker, at := range h.arrived {
		renew(broker, at)
	}
	clear(h.arrived)
	for broker := range h.waiting {
		renew(broker, now)
	}
}

// unwritableDirs returns the log dirs that were stalled or full in each broker's latest heartbeat.
func (h *heartbeats) unwritableDirs() map[isr.Member][]election.UUID {
	h.mu.Lock()
	defer h.mu.Unlock()
	return maps.Clone(h.unwritable)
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
	for _, q := range h.queries[broker] {
		queries = append(queries, q)
	}
	delete(h.queries, broker)
	return queries
}

// forgetTerm drops what would be out of date in this node's next term.
func (h *heartbeats) forgetTerm() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.queries = nil
	clear(h.unwritable)
}
