package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/cluster/transport"
	"millrace/net/server"
	"millrace/net/wire"
)

// Forward has the active controller handle a Kafka request. When it returns a response, the Store's subscribers on this
// node have seen the request's changes, unless this broker is outdated. After an error the request may or may not take effect; answer the client with
// ErrorResponse. The controller may read req even after Forward has returned.
func (c *Client) Forward(ctx context.Context, client server.Client, req kmsg.Request) (kmsg.Response, error) {
	if !Forwardable(req.Key()) {
		return nil, fmt.Errorf("%s requests cannot be forwarded", kmsg.NameForKey(req.Key()))
	}
	f := &forwardRequest{Key: req.Key(), Version: req.GetVersion(), ClientID: client.ID, Host: client.Host,
		Principal: principal(client.Principal), client: client, request: req}
	if client.Listener != nil {
		f.Listener = client.Listener.Name
	}
	r, err := c.callForClient(ctx, f)
	return r.response, err
}

// acquireSlot waits for a slot, unless the request's client has gone. A request that is sent keeps its slot even then,
// because the controller is still working on it.
func (c *Client) acquireSlot(ctx context.Context, f *forwardRequest) (release func(), err error) {
	slots, user := c.changeSlots, f.client.User()
	if readOnly(f.request) {
		slots = c.readSlots
	}
	if f.client.Context().Err() != nil {
		return nil, errClientGone
	}
	ctx, cancel := endWith(ctx, f.client.Context())
	defer cancel(nil)
	if slots.Acquire(ctx, user, 1) != nil {
		return nil, fmt.Errorf("%w: %w", transport.ErrNotSent, context.Cause(ctx))
	}
	return func() { slots.Release(user, 1) }, nil
}

var errClientGone = errors.New("the client has gone")

func readOnly(req kmsg.Request) bool {
	key := kmsg.Key(req.Key())
	return key == kmsg.ListPartitionReassignments || key == kmsg.DescribeQuorum
}

type forwardRequest struct {
	Key       int16     `json:"Key"`
	Version   int16     `json:"Version"`
	ClientID  string    `json:"ClientID"`
	Host      string    `json:"Host"`
	Listener  string    `json:"Listener"`
	Principal principal `json:"Principal"` // empty: anonymous

	client  server.Client
	request kmsg.Request
}

func (*forwardRequest) operation() operation   { return opForward }
func (*forwardRequest) mayComeFrom(int32) bool { return true }

func (q *forwardRequest) serve(ctx context.Context, s *service, r *reply) (err error) {
	if from, unsecured := transport.UnsecuredCaller(ctx); unsecured && s.MayForward != nil && !s.MayForward(from) {
		r.response = ErrorResponse(q.request, errUnsecuredBroker)
	} else {
		ctx, cancel := endWith(ctx, q.client.Context())
		defer cancel(nil)
		r.response, err = s.Handle(q.client.WithContext(ctx), q.request)
	}
	if err == nil {
		r.response.SetVersion(q.Version)
	}
	return err
}

// decodeBody sets the unexported fields from the exported ones and the Kafka request.
func (q *forwardRequest) decodeBody(body []byte) error {
	if !Forwardable(q.Key) {
		return fmt.Errorf("%w: API key %d cannot be forwarded", errMalformed, q.Key)
	}
	q.client = server.Client{ID: q.ClientID, Host: q.Host, Listener: &server.Listener{Name: q.Listener}, Principal: server.Principal(q.Principal)}
	if q.Principal.Name == "" {
		q.client.Principal = server.Anonymous
	}
	q.request = kmsg.RequestForKey(q.Key)
	if q.Version < 0 || q.Version > q.request.MaxVersion() {
		return fmt.Errorf("%w: version %d of %s is unknown", errMalformed, q.Version, kmsg.NameForKey(q.Key))
	}
	q.request.SetVersion(q.Version)
	if err := wire.Guard(func() error { return q.request.ReadFrom(body) }); err != nil {
		return fmt.Errorf("%w: %v", errMalformed, err)
	}
	return nil
}
