package data

import (
	"time"

	"millrace/net/server"
	"millrace/net/wire"
	"millrace/replication"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// OffsetForLeaderEpoch returns the end offsets of leader epochs (KIP-101, KIP-279, KIP-320).
func (s *Service) OffsetForLeaderEpoch(_ server.Client, req *kmsg.OffsetForLeaderEpochRequest) *kmsg.OffsetForLeaderEpochResponse {
	resp := req.ResponseKind().(*kmsg.OffsetForLeaderEpochResponse)
	// Lookups in tiered storage may block, and get as much time as a fetch gives them. After the deadline, the remaining
	// partitions are answered from their local logs.
	deadline := time.Now().Add(tierWaitMs * time.Millisecond)
	for _, t := range req.Topics {
		rt := kmsg.NewOffsetForLeaderEpochResponseTopic()
		rt.Topic = t.Topic
		for _, p := range t.Partitions {
			rp := kmsg.NewOffsetForLeaderEpochResponseTopicPartition()
			rp.Partition, rp.LeaderEpoch, rp.EndOffset = p.Partition, -1, -1
			partition, err := s.opts.Replicas.LookupSource(t.Topic, p.Partition)
			if err == nil {
				err = checkEpochLookup(partition, req.ReplicaID, p.CurrentLeaderEpoch, p.LeaderEpoch)
			}
			if err == nil {
				rp.LeaderEpoch, rp.EndOffset = localEndOfEpoch(partition, p.LeaderEpoch)
				// An old epoch may end in tiered storage. If the partition has any, repeat the lookup with
				// Partition.EndOffsetForEpoch, which looks there too.
				if rp.LeaderEpoch >= 0 && partition.Tier() != nil && time.Now().Before(deadline) {
					rp.LeaderEpoch, rp.EndOffset = partition.EndOffsetForEpoch(p.LeaderEpoch)
				}
			}
			rp.ErrorCode = ErrorCode(err)
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp
}

// checkEpochLookup returns nil if this replica may tell a client where the requested epoch ends. currentEpoch is the
// leader epoch that the client believes the partition to have.
func checkEpochLookup(p *replication.Partition, replicaID, currentEpoch, requestedEpoch int32) error {
	// A tool that compares replicas may ask a follower. Everybody else needs the leader.
	var err error
	if replicaID == wire.VerifyingReplica {
		err = p.CheckInspection(currentEpoch)
	} else {
		err = p.CheckLeaderEpoch(currentEpoch)
	}
	if err != nil {
		return err
	}
	if requestedEpoch > p.LeaderEpoch() {
		// The client has seen a newer epoch than this replica. CheckLogEnd fails if another broker may have taken over, so
		// that the client looks for the new leader.
		return p.CheckLogEnd()
	}
	return nil
}

// localEndOfEpoch returns the largest epoch that is not above the requested one, and its end offset. The current epoch ends
// at the log end offset. The result is -1, -1 if the log has no such epoch, or if the requested epoch is newer than all
// that the log knows.
func localEndOfEpoch(p *replication.Partition, requested int32) (epoch int32, end int64) {
	if requested > p.Log().LeaderEpoch() {
		return -1, -1
	}
	return p.Log().EndOffsetForEpoch(requested)
}
