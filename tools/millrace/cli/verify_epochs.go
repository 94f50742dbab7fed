package cli

import (
	"fmt"
	"math"
	"slices"

	"millrace/tools/client/records"
)

// compareEpochs compares where the leader epochs end, from the newest one back. A replica that is wrong about that would, as a
// leader, let a follower keep records that were never committed. replicas begins with the leader.
func (s *session) compareEpochs(p verifiedPartition, replicas []*replicaReader) (found []difference) {
	leader := replicas[0]
	for _, r := range replicas[1:] {
		if !slices.Contains(p.ISR, r.broker) || r.err != nil || leader.err != nil {
			continue
		}
		for epoch, above := p.LeaderEpoch-1, int64(math.MaxInt64); epoch >= 0; {
			want, ok := s.replica(p, leader.broker).EndOfEpoch(s.ctx, epoch)
			got, alsoOK := s.replica(p, r.broker).EndOfEpoch(s.ctx, want.LeaderEpoch)
			if !ok || !alsoOK || want.EndOffset >= above { // all epochs before the first one end where that begins
				break
			}
			first, end := min(want.EndOffset, got.EndOffset), min(max(want.EndOffset, got.EndOffset), p.end)
			if first >= end {
				epoch, above = want.LeaderEpoch-1, want.EndOffset
				continue
			}
			// A log forgets the epochs of deleted records, so this must follow the answers.
			leaderStart, _ := s.replica(p, leader.broker).ListOffset(s.ctx, records.EarliestLocal)
			start, _ := s.replica(p, r.broker).ListOffset(s.ctx, records.EarliestLocal)
			if first = max(first, leaderStart, start); first < end {
				problem := fmt.Sprintf("in another leader epoch than on broker %d", leader.broker)
				found = append(found, difference{p.Topic, p.Partition, r.broker, first, end - 1, problem})
			}
			break
		}
	}
	return found
}
