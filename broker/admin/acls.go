package admin

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/server"
)

// Millrace has no authorizer, and answers as Kafka does without one. Tools accept that answer, whereas they fail if the
// API is missing.
const (
	noAuthorizer         = "No Authorizer is configured."
	noAuthorizerOnBroker = "No Authorizer is configured on the broker"
)

// DescribeACLs answers the DescribeAcls request (key 29, versions 1-3) with SECURITY_DISABLED.
func (a *Admin) DescribeACLs(_ server.Client, req *kmsg.DescribeACLsRequest) *kmsg.DescribeACLsResponse {
	resp := req.ResponseKind().(*kmsg.DescribeACLsResponse)
	resp.ErrorCode, resp.ErrorMessage = kerr.SecurityDisabled.Code, text(noAuthorizerOnBroker)
	return resp
}

// CreateACLs answers the CreateAcls request (key 30, versions 1-3) with SECURITY_DISABLED.
func (a *Admin) CreateACLs(_ server.Client, req *kmsg.CreateACLsRequest) *kmsg.CreateACLsResponse {
	resp := req.ResponseKind().(*kmsg.CreateACLsResponse)
	for range req.Creations {
		r := kmsg.NewCreateACLsResponseResult()
		r.ErrorCode, r.ErrorMessage = kerr.SecurityDisabled.Code, text(noAuthorizer)
		resp.Results = append(resp.Results, r)
	}
	return resp
}

// DeleteACLs answers the DeleteAcls request (key 31, versions 1-3) with SECURITY_DISABLED.
func (a *Admin) DeleteACLs(_ server.Client, req *kmsg.DeleteACLsRequest) *kmsg.DeleteACLsResponse {
	resp := req.ResponseKind().(*kmsg.DeleteACLsResponse)
	for range req.Filters {
		r := kmsg.NewDeleteACLsResponseResult()
		r.ErrorCode, r.ErrorMessage = kerr.SecurityDisabled.Code, text(noAuthorizer)
		resp.Results = append(resp.Results, r)
	}
	return resp
}
