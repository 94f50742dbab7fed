package cli

import (
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/wire"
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
			want, ok := s.endOfEpoch(p, leader.broker, epoch)
			got, alsoOK := s.endOfEpoch(p, r.broker, want.LeaderEpoch)
			if !ok || !alsoOK || want.EndOffset >= above { // all epochs before the first one end where that begins
				break
			}
			first, end := min(want.EndOffset, got.EndOffset), min(max(want.EndOffset, got.EndOffset), p.end)
			if first >= end {
				epoch, above = want.LeaderEpoch-1, want.EndOffset
				continue
			}
			// A log forgets the epochs of deleted records, so this must follow the answers.
			leaderStart, _ := s.logStart(s.ctx, p, leader.broker, earliestLocal)
			start, _ := s.logStart(s.ctx, p, r.broker, earliestLocal)
			if first = max(first, leaderStart, start); first < end {
				problem := fmt.Sprintf("in another leader epoch than on broker %d", leader.broker)
				found = append(found, difference{p.Topic, p.Partition, r.broker, first, end - 1, problem})
			}
			break
		}
	}
	return found
}

// endOfEpoch reports false if the replica does not know, as one without records, or does not tell, as a follower of version 1.0.
func (s *session) endOfEpoch(p verifiedPartition, broker, epoch int32) (answer kmsg.OffsetForLeaderEpochResponseTopicPartition, ok bool) {
	partition := kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
	partition.Partition, partition.LeaderEpoch = p.Partition, epoch
	req := &kmsg.OffsetForLeaderEpochRequest{ReplicaID: wire.VerifyingReplica}
	req.Topics = []kmsg.OffsetForLeaderEpochRequestTopic{{Topic: p.Topic, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{partition}}}
	resp, err := req.RequestWith(s.ctx, s.client.Broker(int(broker)))
	if err != nil || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return answer, false
	}
	answer = resp.Topics[0].Partitions[0]
	return answer, answer.ErrorCode == 0 && answer.EndOffset >= 0
}
