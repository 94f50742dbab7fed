package access

import "github.com/twmb/franz-go/pkg/kmsg"

// Only brokers have a use for the APIs of the share coordinator, so they need ClusterAction.
var (
	InitializeShareGroupState = itemsOnCluster(kmsg.InitializeShareGroupState, clusterAction)
	ReadShareGroupState       = itemsOnCluster(kmsg.ReadShareGroupState, clusterAction)
	WriteShareGroupState      = itemsOnCluster(kmsg.WriteShareGroupState, clusterAction)
	DeleteShareGroupState     = itemsOnCluster(kmsg.DeleteShareGroupState, clusterAction)
	// This refusal has a DeliveryCompleteCount of 0, which is not the default.
	ReadShareGroupStateSummary = rule(func(c caller, req *kmsg.ReadShareGroupStateSummaryRequest) decision {
		return refuseIf(c.need(clusterAction, cluster), func(resp *kmsg.ReadShareGroupStateSummaryResponse, code int16) {
			for _, t := range req.Topics {
				out := kmsg.ReadShareGroupStateSummaryResponseTopic{TopicID: t.TopicID}
				for _, p := range t.Partitions {
					out.Partitions = append(out.Partitions, kmsg.ReadShareGroupStateSummaryResponseTopicPartition{
						Partition: p.Partition, ErrorCode: code,
					})
				}
				resp.Topics = append(resp.Topics, out)
			}
		})
	})
)
