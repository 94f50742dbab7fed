package access

import "github.com/twmb/franz-go/pkg/kmsg"

// Only brokers have a use for the APIs of the share coordinator, so they need ClusterAction.
var (
	InitializeShareGroupState = onCluster(clusterAction, func(req *kmsg.InitializeShareGroupStateRequest, resp *kmsg.InitializeShareGroupStateResponse, code int16) {
		for _, t := range req.Topics {
			out := kmsg.InitializeShareGroupStateResponseTopic{TopicID: t.TopicID}
			for _, p := range t.Partitions {
				out.Partitions = append(out.Partitions, kmsg.InitializeShareGroupStateResponseTopicPartition{Partition: p.Partition, ErrorCode: code})
			}
			resp.Topics = append(resp.Topics, out)
		}
	})
	ReadShareGroupState = onCluster(clusterAction, func(req *kmsg.ReadShareGroupStateRequest, resp *kmsg.ReadShareGroupStateResponse, code int16) {
		for _, t := range req.Topics {
			out := kmsg.ReadShareGroupStateResponseTopic{TopicID: t.TopicID}
			for _, p := range t.Partitions {
				out.Partitions = append(out.Partitions, kmsg.ReadShareGroupStateResponseTopicPartition{Partition: p.Partition, ErrorCode: code})
			}
			resp.Topics = append(resp.Topics, out)
		}
	})
	WriteShareGroupState = onCluster(clusterAction, func(req *kmsg.WriteShareGroupStateRequest, resp *kmsg.WriteShareGroupStateResponse, code int16) {
		for _, t := range req.Topics {
			out := kmsg.WriteShareGroupStateResponseTopic{TopicID: t.TopicID}
			for _, p := range t.Partitions {
				out.Partitions = append(out.Partitions, kmsg.WriteShareGroupStateResponseTopicPartition{Partition: p.Partition, ErrorCode: code})
			}
			resp.Topics = append(resp.Topics, out)
		}
	})
	DeleteShareGroupState = onCluster(clusterAction, func(req *kmsg.DeleteShareGroupStateRequest, resp *kmsg.DeleteShareGroupStateResponse, code int16) {
		for _, t := range req.Topics {
			out := kmsg.DeleteShareGroupStateResponseTopic{TopicID: t.TopicID}
			for _, p := range t.Partitions {
				out.Partitions = append(out.Partitions, kmsg.DeleteShareGroupStateResponseTopicPartition{Partition: p.Partition, ErrorCode: code})
			}
			resp.Topics = append(resp.Topics, out)
		}
	})
	ReadShareGroupStateSummary = onCluster(clusterAction, func(req *kmsg.ReadShareGroupStateSummaryRequest, resp *kmsg.ReadShareGroupStateSummaryResponse, code int16) {
		for _, t := range req.Topics {
			out := kmsg.ReadShareGroupStateSummaryResponseTopic{TopicID: t.TopicID}
			for _, p := range t.Partitions {
				out.Partitions = append(out.Partitions, kmsg.ReadShareGroupStateSummaryResponseTopicPartition{Partition: p.Partition, ErrorCode: code})
			}
			resp.Topics = append(resp.Topics, out)
		}
	})
)
