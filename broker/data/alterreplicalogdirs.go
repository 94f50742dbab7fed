package data

import (
	"millrace/broker/meta"
	"millrace/net/server"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// AlterReplicaLogDirs starts moving replicas to other log dirs of this broker. Naming the dir that a replica is already
// in cancels its move. It may wait for the disk.
func (s *Service) AlterReplicaLogDirs(_ server.Client, req *kmsg.AlterReplicaLogDirsRequest) *kmsg.AlterReplicaLogDirsResponse {
	resp := req.ResponseKind().(*kmsg.AlterReplicaLogDirsResponse)
	wanted := map[meta.TopicPartition]string{}
	var order []meta.TopicPartition
	for _, d := range req.Dirs {
		for _, t := range d.Topics {
			for _, i := range t.Partitions {
				tp := meta.TopicPartition{Topic: t.Topic, Partition: i}
				if _, twice := wanted[tp]; !twice {
					order = append(order, tp)
				}
				wanted[tp] = d.Dir // the last mention wins
			}
		}
	}
	at := map[string]int{}
	for _, tp := range order {
		i, ok := at[tp.Topic]
		if !ok {
			rt := kmsg.NewAlterReplicaLogDirsResponseTopic()
			rt.Topic = tp.Topic
			i = len(resp.Topics)
			at[tp.Topic], resp.Topics = i, append(resp.Topics, rt)
		}
		rp := kmsg.NewAlterReplicaLogDirsResponseTopicPartition()
		rp.Partition = tp.Partition
		rp.ErrorCode = ErrorCode(s.replicas.AlterLogDir(tp.Topic, tp.Partition, wanted[tp]))
		if rp.ErrorCode == kerr.NotLeaderForPartition.Code {
			// The replica may be about to be reassigned to this broker. Tools retry after this code only.
			rp.ErrorCode = kerr.ReplicaNotAvailable.Code
		}
		resp.Topics[i].Partitions = append(resp.Topics[i].Partitions, rp)
	}
	return resp
}
