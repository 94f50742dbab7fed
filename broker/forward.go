package broker

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/cluster"
	"millrace/broker/dispatch"
	"millrace/broker/security/access"
	"millrace/broker/security/audit"
	"millrace/net/server"
)

// A forwarded request waits for the controller as long as its own timeout says, within these bounds. The lower bound
// lets a request with a timeout of 0 succeed.
const (
	minForwardTimeout = 15 * time.Second
	maxForwardTimeout = 5 * time.Minute
)

// forwardedAPI returns the API table entry for a request that this broker forwards to the active controller.
func (b *Broker) forwardedAPI(key kmsg.Key, min, max int16, rule access.Rule) *dispatch.API {
	if !cluster.Forwardable(key.Int16()) {
		panic(key.Name() + " lacks its case in cluster.ErrorResponse")
	}
	return dispatch.Sync(key, min, max, rule, b.forward)
}

// forward sends req to the active controller and returns the response. It first waits, up to the timeout, until this
// broker's metadata shows the request's changes and this broker has opened its replicas of any new partitions.
func (b *Broker) forward(c server.Client, req kmsg.Request) kmsg.Response {
	timeout := minForwardTimeout
	if r, ok := req.(kmsg.TimeoutRequest); ok {
		timeout = min(max(timeout, time.Duration(r.Timeout())*time.Millisecond), maxForwardTimeout)
	}
	ctx, cancel := context.WithTimeout(b.running, timeout)
	defer cancel()
	resp, err := b.client.Forward(ctx, c, req)
	if err != nil {
		if c.Context().Err() == nil {
			b.badRequests.NotForwarded(c, req.Key(), err)
		}
		return cluster.ErrorResponse(req, err)
	}
	switch req.(type) {
	case *kmsg.CreateTopicsRequest, *kmsg.CreatePartitionsRequest, *kmsg.DeleteTopicsRequest:
		if b.config.Cluster.IsBroker {
			b.replicas.AwaitLogs(ctx)
		}
	}
	return resp
}

// topicCreator asks the controller to create auto-created and internal topics, and waits until this broker has opened
// its replicas of them.
type topicCreator struct{ b *Broker }

// AutoCreate starts to create topics for a client. The returned channel is closed when the attempt is over.
func (t topicCreator) AutoCreate(c server.Client, names []string) <-chan struct{} {
	// The rule of Metadata has not checked a topic that was deleted after it ran.
	names = slices.DeleteFunc(names, func(name string) bool { return !t.b.guard.MayCreate(c, name) })
	missing := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return t.b.meta.Image().Topic(name) != nil })
	created, opened := t.b.client.AutoCreate(names), make(chan struct{})
	go func() {
		defer close(opened)
		<-created
		t.auditCreated(c, missing)
		t.b.replicas.AwaitLogs(t.b.running)
	}()
	return opened
}

// auditCreated reports those of the topics that exist now. The broker would create internal topics for any client.
func (t topicCreator) auditCreated(c server.Client, names []string) {
	var created []audit.Resource
	for _, name := range names {
		if topic := t.b.meta.Image().Topic(name); topic != nil && !topic.Internal {
			created = append(created, audit.Resource{Type: kmsg.ACLResourceTypeTopic.String(), Name: name, Outcome: audit.Success})
		}
	}
	t.b.audit.Changed(c, "AutoCreateTopics", created)
}

// Create creates topics as if the client had sent the request.
func (t topicCreator) Create(c server.Client, req *kmsg.CreateTopicsRequest) (resp *kmsg.CreateTopicsResponse) {
	own := *req
	own.Topics = slices.Clone(req.Topics) // the rule removes those that are denied
	if reply := t.b.guard.Admit(access.CreateTopics, c, &own, func(r kmsg.Response) { resp = r.(*kmsg.CreateTopicsResponse) }); reply != nil {
		reply(t.b.forward(c, &own))
	}
	t.b.audit.Answered(c, &own, resp)
	return resp
}

// EnsureInternal creates an internal topic if it is missing, and returns its partition count.
func (t topicCreator) EnsureInternal(topic string, partitions int32, overrides map[string]string) (int32, error) {
	defer t.b.replicas.AwaitLogs(t.b.running)
	return t.b.client.EnsureInternal(topic, partitions, overrides)
}
