package controller

import (
	"sync"
	"time"

	"millrace/broker/meta"
	"millrace/replication/election"
	"millrace/replication/isr"
)

// heartbeats holds what passes between the brokers' heartbeats and the term, so that a heartbeat does not have to wait
// for a commit. Its lock is never held across I/O. The zero value is empty.
type heartbeats struct {
	mu      sync.Mutex
	arrived map[isr.Member]time.Duration // the latest heartbeat that the term has not been told about
	waiting map[isr.Member]int           // heartbeats that wait for a commit; their senders cannot send another
	stalled map[isr.Member][]meta.ID     // from the latest heartbeat, until the next tick
	queries map[isr.BrokerID]map[election.PartitionID]election.LogQuery
}

// stalledDir is a log dir that completes no I/O.
type stalledDir struct {
	broker isr.Member
	dir    meta.ID
}

func (h *heartbeats) arrive(broker isr.Member, now time.Duration, stalled []meta.ID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.arrived == nil {
		h.arrived, h.waiting, h.stalled = map[isr.Member]time.Duration{}, map[isr.Member]int{}, map[isr.Member][]meta.ID{}
	}
	h.arrived[broker] = now
	if len(stalled) > 0 {
		h.stalled[broker] = stalled
	} else {
		delete(h.stalled, broker)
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

func (h *heartbeats) takeStalled() (all []stalledDir) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for broker, dirs := range h.stalled {
		for _, dir := range dirs {
			all = append(all, stalledDir{broker, dir})
		}
	}
	clear(h.stalled)
	return all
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

func (h *heartbeats) dropQueries() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.queries = nil
}
