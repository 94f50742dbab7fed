package access

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ListOffsets needs Describe on each topic.
var ListOffsets = rule(func(c caller, req *kmsg.ListOffsetsRequest) decision {
	return eachItem(&req.Topics, func(t kmsg.ListOffsetsRequestTopic) *kerr.Error { return c.need(describe, topic(t.Topic)) }, addCode)
})

// OffsetForLeaderEpoch needs ClusterAction, or Describe on each topic.
var OffsetForLeaderEpoch = rule(func(c caller, req *kmsg.OffsetForLeaderEpochRequest) decision {
	if c.may(clusterAction, cluster) {
		return serve
	}
	return eachItem(&req.Topics, func(t kmsg.OffsetForLeaderEpochRequestTopic) *kerr.Error {
		return c.need(describe, topic(t.Topic))
	}, addCode)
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
	return eachItem(&req.Topics, func(t kmsg.DescribeProducersRequestTopic) *kerr.Error { return c.need(read, topic(t.Topic)) }, addCode)
})

// AlterReplicaLogDirs needs Alter on the cluster.
var AlterReplicaLogDirs = itemsOnCluster(kmsg.AlterReplicaLogDirs, alter)

// DescribeLogDirs needs Describe on the cluster.
var DescribeLogDirs = onCluster(kmsg.DescribeLogDirs, describe, setCode)
