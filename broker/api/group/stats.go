package group

import (
	"strconv"

	"millrace/broker/api/coordinator"
	"millrace/broker/base/naming"
)

// Stats is a snapshot of a Service's counts.
type Stats struct {
	Groups       map[State]int        // by state; every state but Dead has an entry
	Types        [StreamsType + 1]int // groups by Type
	Assignments  int64                // target assignments computed since the Service started
	Bytes        int64                // memory of all groups, as group.coordinator.max.bytes counts it
	Promotions   int64                // times that a standby has taken over in an exclusive group, which has one active member
	Members      int                  // members of all groups
	Pending      int                  // member IDs that were handed out and not yet used to join
	Offsets      int                  // committed offsets
	Transactions int                  // open transactions with pending offsets; one counts in each offsets partition that it wrote to
	Partitions   int                  // offsets partitions (of __consumer_offsets) that this coordinator serves
}

// Stats returns the current counts. It visits every group, so it is meant for metrics and not for requests.
func (s *Service) Stats() Stats {
	st := Stats{Groups: map[State]int{
		Empty: 0, PreparingRebalance: 0, CompletingRebalance: 0, Stable: 0, Assigning: 0, Reconciling: 0, NotReady: 0,
	}}
	st.Bytes = s.memoryLedger.Total()
	st.Assignments = s.assignmentCount.Load()
	st.Promotions = s.promotionCount.Load()
	for sh := range s.EachLocked {
		if sh.State() == coordinator.Active {
			st.Partitions++
			st.Transactions += len(sh.transactions)
			for _, g := range sh.groups {
				summary := g.membership.summary()
				// A redrive sends the dead letters of a queue back to the queue, and stores its progress as the offsets of a
				// redrive group. Such a group has no consumers, so it is not counted as a group.
				if !naming.IsRedriveGroup(g.id) {
					st.Groups[summary.state]++
					st.Types[g.membership.kind()]++
				}
				st.Offsets += g.offsetCount()
				st.Members += summary.memberCount
				st.Pending += summary.pendingMemberCount
			}
		}
	}
	return st
}

// emitOffsets produces the samples of the metric group_offset. It calls emit for every committed offset, with the labels group, topic and
// partition. It copies the offsets of one shard at a time, so that no lock is held while emit runs.
func (s *Service) emitOffsets(emit func(float64, ...string)) {
	type row struct {
		group     string
		tp        topicPartition
		committed int64
	}
	var rows []row
	for _, sh := range s.Machines() {
		rows = rows[:0]
		sh.Lock()
		for _, g := range sh.groups {
			for topic, partitions := range g.offsets {
				for p, o := range partitions {
					rows = append(rows, row{g.id, topicPartition{topic, p}, o.offset})
				}
			}
		}
		sh.Unlock()
		for _, r := range rows {
			emit(float64(r.committed), r.group, r.tp.topic, strconv.Itoa(int(r.tp.partition)))
		}
	}
}
