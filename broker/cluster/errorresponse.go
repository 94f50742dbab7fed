package cluster

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/cluster/transport"
)

// ErrNoAuthorizer is the reason for not forwarding a change of ACLs. ErrorResponse makes SECURITY_DISABLED of it.
var ErrNoAuthorizer = errors.New("no authorizer is configured")

// errUnsecuredBroker is the reason for not believing that a broker has authorized a request.
var errUnsecuredBroker = errors.New("this broker has not authenticated to the controller; use a broker that has been migrated")

// ErrorResponse returns the response to a request for which Forward has returned err. Every topic, partition or
// resource of the request has the error, which is usually REQUEST_TIMED_OUT: the one code that leaves the outcome open.
// It returns nil for a request that cannot be forwarded.
func ErrorResponse(req kmsg.Request, err error) kmsg.Response {
	code, message := kerr.RequestTimedOut.Code, kmsg.StringPtr(err.Error())
	if errors.Is(err, transport.ErrTooLarge) {
		code = kerr.InvalidRequest.Code
	}
	if errors.Is(err, ErrQuorumStopped) { // the cause names files, which clients should not see
		code, message = kerr.KafkaStorageError.Code, kmsg.StringPtr("The metadata log could not be written.")
	}
	if errors.Is(err, ErrNoAuthorizer) {
		code, message = kerr.SecurityDisabled.Code, kmsg.StringPtr("No Authorizer is configured.")
	}
	if errors.Is(err, errUnsecuredBroker) {
		code = kerr.ClusterAuthorizationFailed.Code
	}
	response := req.ResponseKind()
	switch resp := response.(type) {
	case *kmsg.CreateTopicsResponse:
		for _, t := range req.(*kmsg.CreateTopicsRequest).Topics {
			r := kmsg.NewCreateTopicsResponseTopic()
			r.Topic, r.ErrorCode, r.ErrorMessage = t.Topic, code, message
			resp.Topics = append(resp.Topics, r)
		}
	case *kmsg.DeleteTopicsResponse:
		req := req.(*kmsg.DeleteTopicsRequest)
		for _, name := range req.TopicNames {
			resp.Topics = append(resp.Topics, kmsg.DeleteTopicsResponseTopic{Topic: &name, ErrorCode: code, ErrorMessage: message})
		}
		for _, t := range req.Topics {
			resp.Topics = append(resp.Topics, kmsg.DeleteTopicsResponseTopic{Topic: t.Topic, TopicID: t.TopicID, ErrorCode: code, ErrorMessage: message})
		}
	case *kmsg.CreatePartitionsResponse:
		for _, t := range req.(*kmsg.CreatePartitionsRequest).Topics {
			resp.Topics = append(resp.Topics, kmsg.CreatePartitionsResponseTopic{Topic: t.Topic, ErrorCode: code, ErrorMessage: message})
		}
	case *kmsg.AlterConfigsResponse:
		for _, r := range req.(*kmsg.AlterConfigsRequest).Resources {
			resp.Resources = append(resp.Resources, kmsg.AlterConfigsResponseResource{
				ResourceType: r.ResourceType, ResourceName: r.ResourceName, ErrorCode: code, ErrorMessage: message,
			})
		}
	case *kmsg.IncrementalAlterConfigsResponse:
		for _, r := range req.(*kmsg.IncrementalAlterConfigsRequest).Resources {
			resp.Resources = append(resp.Resources, kmsg.IncrementalAlterConfigsResponseResource{
				ResourceType: r.ResourceType, ResourceName: r.ResourceName, ErrorCode: code, ErrorMessage: message,
			})
		}
	case *kmsg.CreateACLsResponse:
		for range req.(*kmsg.CreateACLsRequest).Creations {
			resp.Results = append(resp.Results, kmsg.CreateACLsResponseResult{ErrorCode: code, ErrorMessage: message})
		}
	case *kmsg.DeleteACLsResponse:
		for range req.(*kmsg.DeleteACLsRequest).Filters {
			resp.Results = append(resp.Results, kmsg.DeleteACLsResponseResult{ErrorCode: code, ErrorMessage: message})
		}
	case *kmsg.ElectLeadersResponse:
		resp.ErrorCode = code
		for _, t := range req.(*kmsg.ElectLeadersRequest).Topics {
			r := kmsg.ElectLeadersResponseTopic{Topic: t.Topic}
			for _, p := range t.Partitions {
				r.Partitions = append(r.Partitions, kmsg.ElectLeadersResponseTopicPartition{Partition: p, ErrorCode: code})
			}
			resp.Topics = append(resp.Topics, r)
		}
	case *kmsg.AlterPartitionAssignmentsResponse:
		req := req.(*kmsg.AlterPartitionAssignmentsRequest)
		resp.ErrorCode, resp.ErrorMessage, resp.AllowReplicationFactorChange = code, message, req.AllowReplicationFactorChange
		for _, t := range req.Topics {
			r := kmsg.AlterPartitionAssignmentsResponseTopic{Topic: t.Topic}
			for _, p := range t.Partitions {
				r.Partitions = append(r.Partitions, kmsg.AlterPartitionAssignmentsResponseTopicPartition{Partition: p.Partition, ErrorCode: code})
			}
			resp.Topics = append(resp.Topics, r)
		}
	case *kmsg.AlterClientQuotasResponse:
		for _, e := range req.(*kmsg.AlterClientQuotasRequest).Entries {
			r := kmsg.AlterClientQuotasResponseEntry{ErrorCode: code, ErrorMessage: message}
			for _, part := range e.Entity {
				r.Entity = append(r.Entity, kmsg.AlterClientQuotasResponseEntryEntity(part))
			}
			resp.Entries = append(resp.Entries, r)
		}
	case *kmsg.ListPartitionReassignmentsResponse:
		resp.ErrorCode, resp.ErrorMessage = code, message
	case *kmsg.UnregisterBrokerResponse:
		resp.ErrorCode, resp.ErrorMessage = code, message
	case *kmsg.AddRaftVoterResponse:
		resp.ErrorCode, resp.ErrorMessage = code, message
	case *kmsg.RemoveRaftVoterResponse:
		resp.ErrorCode, resp.ErrorMessage = code, message
	case *kmsg.UnregisterControllerResponse:
		resp.ErrorCode, resp.ErrorMessage = code, message
	case *kmsg.UpdateFeaturesResponse:
		resp.ErrorCode, resp.ErrorMessage = code, message
		for _, u := range req.(*kmsg.UpdateFeaturesRequest).FeatureUpdates {
			resp.Results = append(resp.Results, kmsg.UpdateFeaturesResponseResult{Feature: u.Feature, ErrorCode: code, ErrorMessage: message})
		}
	case *kmsg.AlterUserSCRAMCredentialsResponse:
		req := req.(*kmsg.AlterUserSCRAMCredentialsRequest)
		for _, d := range req.Deletions {
			resp.Results = append(resp.Results, kmsg.AlterUserSCRAMCredentialsResponseResult{User: d.Name, ErrorCode: code, ErrorMessage: message})
		}
		for _, u := range req.Upsertions {
			resp.Results = append(resp.Results, kmsg.AlterUserSCRAMCredentialsResponseResult{User: u.Name, ErrorCode: code, ErrorMessage: message})
		}
	case *kmsg.CreateDelegationTokenResponse:
		resp.ErrorCode = code
	case *kmsg.RenewDelegationTokenResponse:
		resp.ErrorCode = code
	case *kmsg.ExpireDelegationTokenResponse:
		resp.ErrorCode = code
	case *kmsg.DescribeQuorumResponse:
		resp.ErrorCode, resp.ErrorMessage = code, message
	default:
		return nil
	}
	return response
}

// Forwardable reports whether requests with an API key can be forwarded, which are those that ErrorResponse knows.
func Forwardable(key int16) bool {
	req := kmsg.RequestForKey(key)
	return req != nil && ErrorResponse(req, ErrNoAuthorizer) != nil
}
