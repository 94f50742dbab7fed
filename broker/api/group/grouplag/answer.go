package grouplag

import (
	"context"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/extension"
	"millrace/broker/base/extension/lagtime"
	"millrace/net/wire"
)

// maxAnswers and maxAnswersPerUser bound how many answers are built and encoded at the same time, and so bound their
// memory.
const maxAnswers, maxAnswersPerUser = 4, 1

// Answer serves lagtime.Call, a request that only Millrace has. The request asks for the timing of groups: how far they are
// behind in time. The answer comes from the Monitor's latest measurement. Answer returns extension.ErrBusy if other answers
// keep it waiting for answerTimeout.
func (m *Monitor) Answer(r *extension.Request, q lagtime.Query) ([]lagtime.Group, error) {
	ctx, cancel := context.WithTimeout(r.Context(), answerTimeout)
	defer cancel()
	if r.AwaitTurn(ctx, m.answerSlots) != nil { // m.answerSlots is the semaphore that enforces maxAnswers
		return nil, extension.ErrBusy
	}
	may := func(op kmsg.ACLOperation, resourceType kmsg.ACLResourceType, name string) bool {
		return m.opts.Permits(r.Client, op, resourceType, name)
	}
	return m.timings(q, may), nil
}

// timings returns the timing of the groups that q names. may reports whether the client has a permission. Groups and topics
// that the client may not see are left out without an error. So are groups without a timed partition. A partition is timed
// if the group's lag in it is known (Topic.timed).
func (m *Monitor) timings(q lagtime.Query, may func(kmsg.ACLOperation, kmsg.ACLResourceType, string) bool) (all []lagtime.Group) {
	wantedGroups := map[string]bool{}
	for _, name := range q.Groups {
		wantedGroups[name] = true
	}
	// maySee reports whether the client may see a topic. A view (a filtered form of a source topic) needs Read as well as
	// Describe, because the offset of its first record reveals which records match the filter.
	maySeeCache := map[string]bool{} // by topic name
	maySee := func(t *Topic) bool {
		if result, known := maySeeCache[t.Name]; known {
			return result
		}
		result := may(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeTopic, t.Name)
		if isView := t.offsets.source != nil; result && isView {
			result = may(kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, t.Name)
		}
		maySeeCache[t.Name] = result
		return result
	}
	partitionsLeft := lagtime.MaxPartitions // how many more partitions the answer may list
	for _, g := range m.Groups() {
		out := lagtime.Group{Name: wire.Identifier(g.Name), Timing: lagtime.Empty}
		if !wantedGroups[out.Name] || !may(kmsg.ACLOperationDescribe, kmsg.ACLResourceTypeGroup, g.Name) {
			continue
		}
		var topics []*Topic
		hasTimedPartition := false
		for i := range g.Topics {
			if t := &g.Topics[i]; t.timed != nil && maySee(t) {
				out.Timing.Add(t.timing)
				topics = append(topics, t)
				hasTimedPartition = hasTimedPartition || len(t.timed) > 0
			}
		}
		if q.Partitions {
			out.Partitions = stuckFirst(topics, partitionsLeft)
			partitionsLeft -= len(out.Partitions)
		}
		if hasTimedPartition {
			out.Timing.ReadRate = rounded(out.Timing.ReadRate)
			all = append(all, out)
		}
	}
	return all
}

// stuckFirst returns at most limit of the timed partitions of topics. Those in which the group is stuck (makes no progress)
// come first, so that the limit cuts off the others.
func stuckFirst(topics []*Topic, limit int) (partitions []lagtime.Partition) {
	for _, wantStuck := range []bool{true, false} { // one pass for the stuck partitions, and one for the others
		for _, t := range topics {
			for _, p := range t.timed {
				if isStuck := p.Stuck != nil; isStuck == wantStuck && len(partitions) < limit {
					p.Timing.ReadRate = rounded(p.Timing.ReadRate)
					partitions = append(partitions, p)
				}
			}
		}
	}
	return partitions
}

// rounded rounds a rate to three decimal places.
func rounded(rate float64) float64 { return math.Round(rate*1000) / 1000 }
