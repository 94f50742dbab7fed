package cluster

import (
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/cluster/transport"
	"millrace/net/wire"
)

// ErrNoAuthorizer is the reason for not forwarding a change of ACLs. ErrorResponse makes SECURITY_DISABLED of it.
var ErrNoAuthorizer = errors.New("no authorizer is configured")

// errUnsecuredBroker is the reason for not believing that a broker has authorized a request.
var errUnsecuredBroker = errors.New("this broker has not authenticated to the controller; use a broker that has been migrated")

// ErrorResponse returns the response to a request for which Forward has returned err. Every topic, partition or
// resource of the request has the error, which is usually REQUEST_TIMED_OUT: the one code that leaves the outcome open.
// It returns nil for a request that cannot be forwarded.
func ErrorResponse(req kmsg.Request, err error) kmsg.Response {
	if !Forwardable(req.Key()) {
		return nil
	}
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
	response, r := req.ResponseKind(), wire.Refuser{Code: code, Message: message}
	r.SetError(response)
	switch resp := response.(type) {
	case *kmsg.ListPartitionReassignmentsResponse, *kmsg.DescribeQuorumResponse:
		return response // the top level is enough
	case *kmsg.ElectLeadersResponse:
		r.Message = nil // not repeated for each partition
	case *kmsg.AlterPartitionAssignmentsResponse:
		r.Message = nil
		resp.AllowReplicationFactorChange = req.(*kmsg.AlterPartitionAssignmentsRequest).AllowReplicationFactorChange
	}
	r.AddEntries(response, req)
	return response
}

// Forwardable reports whether requests with an API key can be forwarded.
func Forwardable(key int16) bool { return slices.Contains(forwardableKeys, kmsg.Key(key)) }

var forwardableKeys = []kmsg.Key{
	kmsg.CreateTopics, kmsg.DeleteTopics, kmsg.CreatePartitions, kmsg.AlterConfigs, kmsg.IncrementalAlterConfigs,
	kmsg.ElectLeaders, kmsg.AlterPartitionAssignments, kmsg.ListPartitionReassignments,
	kmsg.CreateACLs, kmsg.DeleteACLs, kmsg.AlterClientQuotas, kmsg.AlterUserSCRAMCredentials,
	kmsg.CreateDelegationToken, kmsg.RenewDelegationToken, kmsg.ExpireDelegationToken,
	kmsg.UnregisterBroker, kmsg.UnregisterController, kmsg.AddRaftVoter, kmsg.RemoveRaftVoter, kmsg.UpdateFeatures, kmsg.DescribeQuorum,
}
