package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/security/access"
	"millrace/broker/security/audit"
	"millrace/broker/security/badrequest"
	"millrace/net/server"
)

// A forwarded request waits for the controller as long as its own timeout says, within these bounds. The lower bound
// lets a request with a timeout of 0 succeed.
const (
	minForwardTimeout = 15 * time.Second
	maxForwardTimeout = 5 * time.Minute
)

// Forwarder passes the requests of this node's clients to the active controller, and has it create topics on demand.
type Forwarder struct {
	Running     context.Context // ends the waits at shutdown
	Client      *Client
	Guard       *access.Guard // may be nil
	Audit       *audit.Log    // may be nil
	BadRequests *badrequest.Log
	// AwaitLogs returns when this node has opened its replicas of the topics in its metadata.
	AwaitLogs func(context.Context)
}

// Forward sends req to the active controller and returns the response. It first waits, up to the timeout, until this
// broker's metadata shows the request's changes and this broker has opened its replicas of any new partitions.
func (f Forwarder) Forward(c server.Client, req kmsg.Request) kmsg.Response {
	timeout := minForwardTimeout
	if r, ok := req.(kmsg.TimeoutRequest); ok {
		timeout = min(max(timeout, time.Duration(r.Timeout())*time.Millisecond), maxForwardTimeout)
	}
	ctx, cancel := context.WithTimeout(f.Running, timeout)
	defer cancel()
	resp, err := f.Client.Forward(ctx, c, req)
	if err != nil {
		if c.Context().Err() == nil {
			f.BadRequests.NotForwarded(c, req.Key(), err)
		}
		return ErrorResponse(req, err)
	}
	switch req.(type) {
	case *kmsg.CreateTopicsRequest, *kmsg.CreatePartitionsRequest, *kmsg.DeleteTopicsRequest:
		f.AwaitLogs(ctx)
	}
	return resp
}

// AutoCreate starts to create topics for a client. The returned channel is closed when the attempt is over,
// and this broker has opened its replicas.
func (f Forwarder) AutoCreate(c server.Client, names []string) <-chan struct{} {
	// The rule of Metadata has not checked a topic that was deleted after it ran.
	names = slices.DeleteFunc(names, func(name string) bool { return !f.Guard.MayCreate(c, name) })
	missing := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return f.Client.opts.Store.Image().Topic(name) != nil })
	created, opened := f.Client.AutoCreate(names), make(chan struct{})
	go func() {
		defer close(opened)
		<-created
		f.auditCreated(c, missing)
		f.AwaitLogs(f.Running)
	}()
	return opened
}

// auditCreated reports those of the topics that exist now. The broker would create internal topics for any client.
func (f Forwarder) auditCreated(c server.Client, names []string) {
	var created []audit.Resource
	for _, name := range names {
		if topic := f.Client.opts.Store.Image().Topic(name); topic != nil && !topic.Internal {
			created = append(created, audit.Resource{Type: kmsg.ACLResourceTypeTopic.String(), Name: name, Outcome: audit.Success})
		}
	}
	f.Audit.Changed(c, "AutoCreateTopics", created)
}

// Create creates topics as if the client had sent the request.
func (f Forwarder) Create(c server.Client, req *kmsg.CreateTopicsRequest) (resp *kmsg.CreateTopicsResponse) {
	own := *req
	own.Topics = slices.Clone(req.Topics) // the rule removes those that are denied
	if reply := f.Guard.Admit(access.CreateTopics, c, &own, func(r kmsg.Response) { resp = r.(*kmsg.CreateTopicsResponse) }); reply != nil {
		reply(f.Forward(c, &own))
	}
	f.Audit.Answered(c, &own, resp)
	return resp
}

// EnsureInternal creates an internal topic if it is missing, and returns its partition count.
func (f Forwarder) EnsureInternal(topic string, partitions int32, overrides map[string]string) (int32, error) {
	defer f.AwaitLogs(f.Running)
	im := f.Client.opts.Store.Image()
	partitions, overrides = im.StateTopic(im.NodeID, topic, partitions, overrides)
	return f.Client.EnsureInternal(topic, partitions, overrides)
}

// AlterACLs handles CreateAcls and DeleteAcls. A broker without an authorizer cannot tell who may change ACLs, so it
// does not forward them.
func (f Forwarder) AlterACLs(c server.Client, req kmsg.Request) kmsg.Response {
	if f.Guard == nil {
		return ErrorResponse(req, ErrNoAuthorizer)
	}
	return f.Forward(c, req)
}
