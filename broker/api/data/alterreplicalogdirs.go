package data

import (
	"millrace/broker/meta"
	"millrace/net/server"
	"millrace/net/wire"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// AlterReplicaLogDirs starts moving replicas to other log dirs of this broker. Naming the dir that a replica is already
// in cancels its move. It may wait for the disk.
func (s *Service) AlterReplicaLogDirs(_ server.Client, req *kmsg.AlterReplicaLogDirsRequest) *kmsg.AlterReplicaLogDirsResponse {
	resp := req.ResponseKind().(*kmsg.AlterReplicaLogDirsResponse)
	targetDirs := map[meta.TopicPartition]string{}
	var topics []kmsg.AlterReplicaLogDirsRequestDirTopic
	for _, d := range req.Dirs {
		topics = append(topics, d.Topics...)
		for _, t := range d.Topics {
			for _, partition := range t.Partitions {
				targetDirs[meta.TopicPartition{Topic: t.Topic, Partition: partition}] = d.Dir // the last mention wins
			}
		}
	}
	// The request is grouped by dir and the response by topic. As in Kafka, the response lists each partition once.
	topics = wire.MergeTopics(topics,
		func(t *kmsg.AlterReplicaLogDirsRequestDirTopic) (string, *[]int32) { return t.Topic, &t.Partitions },
		func(p int32) int32 { return p })
	for _, t := range topics {
		rt := kmsg.AlterReplicaLogDirsResponseTopic{Topic: t.Topic}
		for _, partition := range t.Partitions {
			dir := targetDirs[meta.TopicPartition{Topic: t.Topic, Partition: partition}]
			code := ErrorCode(s.opts.Replicas.AlterLogDir(t.Topic, partition, dir))
			if code == kerr.NotLeaderForPartition.Code {
				// This broker has no open replica of the partition, but a reassignment may be about to add one.
				// Tools retry only after REPLICA_NOT_AVAILABLE.
				code = kerr.ReplicaNotAvailable.Code
			}
			rt.Partitions = append(rt.Partitions, kmsg.AlterReplicaLogDirsResponseTopicPartition{Partition: partition, ErrorCode: code})
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp
}
