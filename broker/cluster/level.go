package cluster

import (
	"context"

	"millrace/broker/meta"
)

// levelRequest asks for the highest feature level that a node supports. Unlike the other requests, any voter answers it.
type levelRequest struct{}

func (*levelRequest) operation() operation   { return opLevel }
func (*levelRequest) mayComeFrom(int32) bool { return true }

func (*levelRequest) serve(_ context.Context, _ *service, r *reply) error {
	r.HighestLevel = meta.HighestLevel
	return nil
}

// AskLevel returns the highest feature level that another voter supports.
func (c *Client) AskLevel(ctx context.Context, voter int32) (int16, error) {
	r, err := c.callRemote(ctx, voter, &levelRequest{})
	return r.HighestLevel, err
}
