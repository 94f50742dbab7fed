package access

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/broker/security/auth"
	"millrace/net/server"
)

type operation = kmsg.ACLOperation

const (
	read            = kmsg.ACLOperationRead
	write           = kmsg.ACLOperationWrite
	create          = kmsg.ACLOperationCreate
	del             = kmsg.ACLOperationDelete
	alter           = kmsg.ACLOperationAlter
	describe        = kmsg.ACLOperationDescribe
	clusterAction   = kmsg.ACLOperationClusterAction
	describeConfigs = kmsg.ACLOperationDescribeConfigs
	alterConfigs    = kmsg.ACLOperationAlterConfigs
	idempotentWrite = kmsg.ACLOperationIdempotentWrite
	createTokens    = kmsg.ACLOperationCreateTokens
	describeTokens  = kmsg.ACLOperationDescribeTokens
)

// resource is what an ACL applies to.
type resource struct {
	kind kmsg.ACLResourceType
	name string
}

var cluster = resource{kmsg.ACLResourceTypeCluster, auth.ClusterName}

func topic(name string) resource     { return resource{kmsg.ACLResourceTypeTopic, name} }
func group(id string) resource       { return resource{kmsg.ACLResourceTypeGroup, id} }
func transaction(id string) resource { return resource{kmsg.ACLResourceTypeTransactionalId, id} }
func token(id string) resource       { return resource{kmsg.ACLResourceTypeDelegationToken, id} }
func user(principal string) resource { return resource{kmsg.ACLResourceTypeUser, principal} }

// denialErrors has the error for a denial on each type of resource.
var denialErrors = [...]*kerr.Error{
	kmsg.ACLResourceTypeTopic:           kerr.TopicAuthorizationFailed,
	kmsg.ACLResourceTypeGroup:           kerr.GroupAuthorizationFailed,
	kmsg.ACLResourceTypeCluster:         kerr.ClusterAuthorizationFailed,
	kmsg.ACLResourceTypeTransactionalId: kerr.TransactionalIDAuthorizationFailed,
	kmsg.ACLResourceTypeUser:            kerr.DelegationTokenAuthorizationFailed,
}

// caller is the client of one request.
type caller struct {
	*Guard
	client server.Client
}

func (g *Guard) caller(c server.Client) caller { return caller{g, c} }

// need returns the error for a client that may not do the operation, and reports the denial.
func (c caller) need(op operation, r resource) *kerr.Error {
	if c.authorizer.Allowed(c.client, op, r.kind, r.name) {
		return nil
	}
	return denialErrors[r.kind]
}

// may is for a check whose failure is no denial, because the client has not named the resource or has another way.
func (c caller) may(op operation, r resource) bool {
	return c.authorizer.Permits(c.client, op, r.kind, r.name)
}

// needEach is need for several topics.
func (c caller) needEach(op operation, topics []string) *kerr.Error {
	for _, name := range topics {
		if err := c.need(op, topic(name)); err != nil {
			return err
		}
	}
	return nil
}

// needTopic is need for a topic that a request identifies either by name or by ID.
func (c caller) needTopic(op operation, byID bool, name string, id meta.ID) *kerr.Error {
	if byID {
		t := c.image().TopicByID(id)
		if t == nil {
			return kerr.UnknownTopicID
		}
		name = t.Name
	}
	return c.need(op, topic(name))
}

// hidden reports whether a topic must be left out of a listing. A topic that has only an ID is looked up.
func (c caller) hidden(name string, id meta.ID) bool {
	if name == "" {
		t := c.image().TopicByID(id)
		if t == nil {
			return true
		}
		name = t.Name
	}
	return !c.may(describe, topic(name))
}

// operationsNotAsked is the bit field of authorized operations in a response that does not report them.
const operationsNotAsked = -1 << 31

// narrow reduces the authorized operations of a response, which a handler sets to all, to those of the client.
func (c caller) narrow(operations *int32, r resource) {
	switch {
	case *operations == operationsNotAsked:
	case r == cluster && !c.may(describe, cluster):
		*operations = 0
	default:
		*operations = c.authorizer.Operations(c.client, r.kind, r.name)
	}
}
