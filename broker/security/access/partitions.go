package access

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ListOffsets needs Describe on each topic.
var ListOffsets = rule(func(c caller, req *kmsg.ListOffsetsRequest) decision {
	return eachItem(&req.Topics, func(t kmsg.ListOffsetsRequestTopic) *kerr.Error { return c.need(describe, topic(t.Topic)) },
		func(resp *kmsg.ListOffsetsResponse, t kmsg.ListOffsetsRequestTopic, code int16) {
			out := kmsg.ListOffsetsResponseTopic{Topic: t.Topic}
			for _, p := range t.Partitions {
				out.Partitions = append(out.Partitions, kmsg.ListOffsetsResponseTopicPartition{
					Partition: p.Partition, ErrorCode: code, Timestamp: -1, Offset: -1, LeaderEpoch: -1,
				})
			}
			resp.Topics = append(resp.Topics, out)
		})
})

// OffsetForLeaderEpoch needs ClusterAction, or Describe on each topic.
var OffsetForLeaderEpoch = rule(func(c caller, req *kmsg.OffsetForLeaderEpochRequest) decision {
	if c.may(clusterAction, cluster) {
		return serve
	}
	return eachItem(&req.Topics, func(t kmsg.OffsetForLeaderEpochRequestTopic) *kerr.Error { return c.need(describe, topic(t.Topic)) },
		func(resp *kmsg.OffsetForLeaderEpochResponse, t kmsg.OffsetForLeaderEpochRequestTopic, code int16) {
			out := kmsg.OffsetForLeaderEpochResponseTopic{Topic: t.Topic}
			for _, p := range t.Partitions {
				out.Partitions = append(out.Partitions, kmsg.OffsetForLeaderEpochResponseTopicPartition{
					Partition: p.Partition, ErrorCode: code, LeaderEpoch: -1, EndOffset: -1,
				})
			}
			resp.Topics = append(resp.Topics, out)
		})
})

// DeleteRecords needs Delete on each topic.
var DeleteRecords = rule(func(c caller, req *kmsg.DeleteRecordsRequest) decision {
	return eachItem(&req.Topics, func(t kmsg.DeleteRecordsRequestTopic) *kerr.Error { return c.need(del, topic(t.Topic)) },
		func(resp *kmsg.DeleteRecordsResponse, t kmsg.DeleteRecordsRequestTopic, code int16) {
			out := kmsg.DeleteRecordsResponseTopic{Topic: t.Topic}
			for _, p := range t.Partitions {
				out.Partitions = append(out.Partitions, kmsg.DeleteRecordsResponseTopicPartition{Partition: p.Partition, ErrorCode: code, LowWatermark: -1})
			}
			resp.Topics = append(resp.Topics, out)
		})
})

// DescribeProducers needs Read on each topic.
var DescribeProducers = rule(func(c caller, req *kmsg.DescribeProducersRequest) decision {
	return eachItem(&req.Topics, func(t kmsg.DescribeProducersRequestTopic) *kerr.Error { return c.need(read, topic(t.Topic)) },
		func(resp *kmsg.DescribeProducersResponse, t kmsg.DescribeProducersRequestTopic, code int16) {
			out := kmsg.DescribeProducersResponseTopic{Topic: t.Topic}
			for _, p := range t.Partitions {
				out.Partitions = append(out.Partitions, kmsg.DescribeProducersResponseTopicPartition{Partition: p, ErrorCode: code})
			}
			resp.Topics = append(resp.Topics, out)
		})
})

// AlterReplicaLogDirs needs Alter on the cluster.
var AlterReplicaLogDirs = onCluster(alter, func(req *kmsg.AlterReplicaLogDirsRequest, resp *kmsg.AlterReplicaLogDirsResponse, code int16) {
	for _, dir := range req.Dirs {
		for _, t := range dir.Topics {
			out := kmsg.AlterReplicaLogDirsResponseTopic{Topic: t.Topic}
			for _, p := range t.Partitions {
				out.Partitions = append(out.Partitions, kmsg.AlterReplicaLogDirsResponseTopicPartition{Partition: p, ErrorCode: code})
			}
			resp.Topics = append(resp.Topics, out)
		}
	}
})

// DescribeLogDirs needs Describe on the cluster.
var DescribeLogDirs = onCluster(describe, func(_ *kmsg.DescribeLogDirsRequest, resp *kmsg.DescribeLogDirsResponse, code int16) {
	resp.ErrorCode = code
})
