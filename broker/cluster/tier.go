package cluster

import (
	"context"
	"errors"

	"millrace/broker/feature/tier/state"
)

// tierRequest changes the state of tiered storage.
type tierRequest struct {
	Change state.Change `json:"change"`
}

func (*tierRequest) operation() operation   { return opTier }
func (*tierRequest) mayComeFrom(int32) bool { return true }

func (q *tierRequest) serve(ctx context.Context, s *service, _ *reply) error {
	if s.changeTier == nil {
		return errors.ErrUnsupported
	}
	return s.changeTier(ctx, q.Change)
}

// ChangeTier is like ChangeMirror.
func (c *Client) ChangeTier(ctx context.Context, change state.Change) error {
	ctx, cancel := endWith(ctx, c.ctx)
	defer cancel(nil)
	_, err := c.callAndAwait(ctx, &tierRequest{change}, c.opts.Store.AwaitPublished)
	return err
}
