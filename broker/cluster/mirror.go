package cluster

import (
	"context"
	"encoding/json"
	"errors"

	"millrace/broker/feature/mirror/link"
)

// mirrorRequest changes a mirror.
type mirrorRequest struct {
	Change link.Change `json:"change"`
}

func (*mirrorRequest) operation() operation   { return opMirror }
func (*mirrorRequest) mayComeFrom(int32) bool { return true }

func (q *mirrorRequest) serve(ctx context.Context, s *service, r *reply) error {
	if s.changeMirror == nil {
		return errors.ErrUnsupported
	}
	result, err := s.changeMirror(ctx, q.Change)
	r.Mirror, _ = json.Marshal(result) // cannot fail for strings
	return err
}

// ChangeMirror has the controller commit a change, and returns when this node's metadata shows it. A refusal matches a
// *kerr.Error. After any other error the change may still take effect.
func (c *Client) ChangeMirror(ctx context.Context, change link.Change) (result link.Result, err error) {
	ctx, cancel := endWith(ctx, c.ctx)
	defer cancel(nil)
	r, err := c.callAndAwait(ctx, &mirrorRequest{change}, c.opts.Store.AwaitPublished)
	if err != nil {
		return result, err
	}
	return result, json.Unmarshal(r.Mirror, &result)
}
