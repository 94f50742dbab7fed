package access

import "github.com/twmb/franz-go/pkg/kmsg"

// onCluster returns the rule of an API that needs one operation on the cluster. fill makes the refusal.
func onCluster[Req kmsg.Request, Resp kmsg.Response](op operation, fill func(req Req, resp Resp, code int16)) Rule {
	return rule(func(c caller, req Req) decision {
		return refuseIf(c.need(op, cluster), func(resp Resp, code int16) { fill(req, resp, code) })
	})
}

// The rules of the APIs that move leaders and replicas, or change the members and features of the cluster.
var (
	ElectLeaders = onCluster(alter, func(req *kmsg.ElectLeadersRequest, resp *kmsg.ElectLeadersResponse, code int16) {
		resp.ErrorCode = code
		for _, t := range req.Topics {
			out := kmsg.ElectLeadersResponseTopic{Topic: t.Topic}
			for _, p := range t.Partitions {
				out.Partitions = append(out.Partitions, kmsg.ElectLeadersResponseTopicPartition{Partition: p, ErrorCode: code})
			}
			resp.Topics = append(resp.Topics, out)
		}
	})
	AlterPartitionAssignments = onCluster(alter, func(req *kmsg.AlterPartitionAssignmentsRequest, resp *kmsg.AlterPartitionAssignmentsResponse, code int16) {
		resp.ErrorCode, resp.ErrorMessage = code, message(code)
		for _, t := range req.Topics {
			out := kmsg.AlterPartitionAssignmentsResponseTopic{Topic: t.Topic}
			for _, p := range t.Partitions {
				out.Partitions = append(out.Partitions, kmsg.AlterPartitionAssignmentsResponseTopicPartition{Partition: p.Partition, ErrorCode: code})
			}
			resp.Topics = append(resp.Topics, out)
		}
	})
	ListPartitionReassignments = onCluster(describe, func(_ *kmsg.ListPartitionReassignmentsRequest, resp *kmsg.ListPartitionReassignmentsResponse, code int16) {
		resp.ErrorCode, resp.ErrorMessage = code, message(code)
	})
	DescribeQuorum = onCluster(describe, func(_ *kmsg.DescribeQuorumRequest, resp *kmsg.DescribeQuorumResponse, code int16) {
		resp.ErrorCode, resp.ErrorMessage = code, message(code)
	})
	UpdateFeatures = onCluster(alter, func(_ *kmsg.UpdateFeaturesRequest, resp *kmsg.UpdateFeaturesResponse, code int16) {
		resp.ErrorCode, resp.ErrorMessage = code, message(code)
	})
	UnregisterBroker = onCluster(alter, func(_ *kmsg.UnregisterBrokerRequest, resp *kmsg.UnregisterBrokerResponse, code int16) {
		resp.ErrorCode, resp.ErrorMessage = code, message(code)
	})
	UnregisterController = onCluster(alter, func(_ *kmsg.UnregisterControllerRequest, resp *kmsg.UnregisterControllerResponse, code int16) {
		resp.ErrorCode, resp.ErrorMessage = code, message(code)
	})
	AddRaftVoter = onCluster(alter, func(_ *kmsg.AddRaftVoterRequest, resp *kmsg.AddRaftVoterResponse, code int16) {
		resp.ErrorCode, resp.ErrorMessage = code, message(code)
	})
	RemoveRaftVoter = onCluster(alter, func(_ *kmsg.RemoveRaftVoterRequest, resp *kmsg.RemoveRaftVoterResponse, code int16) {
		resp.ErrorCode, resp.ErrorMessage = code, message(code)
	})
)
