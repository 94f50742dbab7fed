package registry

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/base/extension"
	"millrace/broker/feature/schema/schemaconfig"
	"millrace/broker/feature/schema/schemas"
	"millrace/broker/meta"
	"millrace/net/fair"
	"millrace/net/server"
	"millrace/net/wait"
)

const (
	// requestTimeout is below the time for which Kafka clients and brokers wait for a response.
	requestTimeout = 8 * time.Second
	retryInterval  = 25 * time.Millisecond
	maxTargetBytes = 4096
)

// caller is the sender of a request. nil stands for a broker, which may read everything.
type caller struct {
	Principal server.Principal `json:"principal"`
	Host      string           `json:"host"`
	Listener  string           `json:"listener"`
	ClientID  string           `json:"client_id,omitempty"`
}

func callerOf(c server.Client) *caller {
	x := &caller{Principal: c.Principal, Host: c.Host, ClientID: c.ID}
	if c.Listener != nil {
		x.Listener = c.Listener.Name
	}
	return x
}

func (c *caller) client() server.Client {
	return server.Client{Principal: c.Principal, Host: c.Host, ID: c.ClientID, Listener: &server.Listener{Name: c.Listener}}
}

func (c *caller) user() fair.User {
	if c == nil {
		return fair.Node
	}
	return server.Client{Principal: c.Principal, Host: c.Host}.User()
}

// NodeCall is the request between brokers.
var NodeCall = extension.Call[forwarded, schemas.Response]{Type: 118, Needs: extension.OnlyBrokers}

// forwarded is what a broker sends to the leader.
type forwarded struct {
	schemas.Request
	Caller *caller `json:"caller,omitempty"`
}

func refuse(code int, format string, args ...any) *schemas.Error {
	return &schemas.Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

// Handlers returns the handlers of the requests that arrive inside Kafka requests.
func (s *Service) Handlers() []extension.Handler {
	deny := func(error) extension.Refusal { return extension.Refusal{Code: kerr.ClusterAuthorizationFailed.Code} }
	return []extension.Handler{
		schemas.Call.ServeWithReply(extension.CodeOr(kerr.InvalidRequest), s.answerClient),
		NodeCall.ServeWithReply(deny, s.answerNode),
	}
}

func (s *Service) answerClient(req *extension.Request, q schemas.Request, reply func(schemas.Response, error)) {
	s.serve(req.Context(), callerOf(req.Client), q, func(r schemas.Response) { reply(r, nil) })
}

// serve answers a client. The request counts as in progress until encode has returned, which must not wait for the client.
func (s *Service) serve(ctx context.Context, from *caller, q schemas.Request, encode func(schemas.Response)) {
	if !s.received.run(ctx, from, q, func(ctx context.Context) { encode(s.answer(ctx, from, q)) }) {
		encode(errBusy.Response())
	}
}

// answerNode handles a request that another broker has passed on.
func (s *Service) answerNode(req *extension.Request, q forwarded, reply func(schemas.Response, error)) {
	admitted := s.passedOn.run(req.Context(), q.Caller, q.Request, func(ctx context.Context) {
		r, err := schemas.Response{}, errNotLeader
		if IsServed(s.opts.Image()) {
			r, err = s.answerAsLeader(ctx, q.Caller, q.Request)
		}
		if err != nil {
			err = extension.Refusal{Code: kerr.NotLeaderForPartition.Code, Message: err.Error()}
		}
		reply(r, err)
	})
	if !admitted {
		reply(errBusy.Response(), nil)
	}
}

// answer tries until ctx ends, which must have a deadline.
func (s *Service) answer(ctx context.Context, from *caller, q schemas.Request) (r schemas.Response) {
	im := s.opts.Image()
	switch {
	case len(q.Target) > maxTargetBytes:
		r = refuse(http.StatusRequestURITooLong, "The URL has more than %d bytes", maxTargetBytes).Response()
	case len(q.Body) > schemas.MaxBodyBytes:
		r = errBodyTooLarge.Response()
	case s.external != nil:
		r = respond(s.askExternal(ctx, from, q))
	case IsServed(im):
		r = s.askLeader(ctx, from, q)
	case isExternal(im):
		r = refuse(schemas.StoreError, "other brokers have %s, but broker %d does not", schemaconfig.RegistryURL, im.NodeID).Response()
	case from == nil && im.Topic(meta.Schemas) != nil: // a filter must not skip records because the last broker with the listener has left
		r = refuse(schemas.StoreError, "the cluster has a topic %s, but no broker has %s or %s",
			meta.Schemas, schemaconfig.RegistryListener, schemaconfig.RegistryURL).Response()
	default:
		if from == nil {
			if err := s.checkNoCopyIsDue(ctx); err != nil {
				return respond(nil, err)
			}
		}
		return schemas.NoRegistry(fmt.Sprintf("the cluster has no schema registry; set %s=HOST:PORT on the brokers, or %s for an external one",
			schemaconfig.RegistryListener, schemaconfig.RegistryURL))
	}
	s.requests[min(max(r.Status/100-3, 0), 2)].Add(1)
	return r
}

var errBodyTooLarge = refuse(schemas.SchemaTooLarge, "The request has more than %d bytes", schemas.MaxBodyBytes)

// askLeader tries again during an election. It does not repeat a deletion that may have taken effect.
func (s *Service) askLeader(ctx context.Context, from *caller, q schemas.Request) schemas.Response {
	for {
		im, leader := s.opts.Image(), int32(-1)
		topic := im.Topic(meta.Schemas)
		if topic != nil && len(topic.Partitions) > 0 {
			leader = topic.Partitions[0].Leader
		}
		r, err := schemas.Response{}, errNotLeader
		if topic == nil || len(topic.Partitions) != 1 || leader == im.NodeID {
			r, err = s.answerAsLeader(ctx, from, q)
		} else if leader >= 0 {
			s.store.release()
			r, err = s.forward(ctx, leader, from, q)
		}
		switch {
		case err == nil:
			return r
		case q.Method == http.MethodDelete && !errors.Is(err, errNotLeader):
			return refuse(schemas.ForwardingFailed, "the deletion may or may not take effect: %v", err).Response()
		case !wait.Sleep(ctx.Done(), retryInterval):
			return refuse(schemas.UnknownLeader, "%v", err).Response()
		}
	}
}

func (s *Service) forward(ctx context.Context, leader int32, from *caller, q schemas.Request) (r schemas.Response, _ error) {
	r, responded, err := NodeCall.AskPeer(ctx, s.opts.Call, leader, "", forwarded{q, from})
	if !responded {
		return r, fmt.Errorf("broker %d, which leads %s, has not answered: %w", leader, meta.Schemas, err)
	}
	if errors.Is(err, kerr.NotLeaderForPartition) {
		err = errNotLeader
	}
	return r, err
}
