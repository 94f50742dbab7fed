package cluster

import (
	"context"
	"time"

	"millrace/broker/cluster/transport"
	"millrace/broker/meta"
)

// httpSessionRequest starts, extends or ends a session of the console.
type httpSessionRequest struct {
	Session meta.HTTPSession `json:"session"`
}

func (*httpSessionRequest) operation() operation   { return opHTTPSession }
func (*httpSessionRequest) mayComeFrom(int32) bool { return true }

// serve believes the same nodes as a forwardRequest does, because both name a user.
func (q *httpSessionRequest) serve(ctx context.Context, s *service, _ *reply) error {
	if from, unsecured := transport.UnsecuredCaller(ctx); unsecured && s.MayForward != nil && !s.MayForward(from) {
		return errUnsecuredBroker
	}
	return s.Store.Commit(func(im *meta.Image) ([]meta.Change, error) {
		return im.HTTPSessionChanges(q.Session, time.Now().UnixMilli())
	})
}

// ChangeHTTPSession has the controller commit meta.Image.HTTPSessionChanges, and returns when this node's metadata shows
// them. After an error they may still take effect.
func (c *Client) ChangeHTTPSession(ctx context.Context, session meta.HTTPSession) error {
	_, err := c.callAndAwait(ctx, &httpSessionRequest{session}, c.opts.Store.AwaitApplied)
	return err
}
