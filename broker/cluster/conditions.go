package cluster

import (
	"context"
	"encoding/json"
)

// conditionsRequest asks for a node's conditions. Like levelRequest, any voter answers it.
type conditionsRequest struct{}

func (*conditionsRequest) operation() operation   { return opConditions }
func (*conditionsRequest) mayComeFrom(int32) bool { return true }

func (*conditionsRequest) serve(_ context.Context, s *service, r *reply) error {
	if s.conditions != nil {
		r.Conditions = s.conditions()
	}
	return nil
}

// AskConditions returns the result of another voter's Options.Conditions.
func (c *Client) AskConditions(ctx context.Context, voter int32) (json.RawMessage, error) {
	req := &conditionsRequest{}
	data, err := c.opts.Transport.Call(ctx, voter, req.operation().lane(), encodeRequest(req))
	if err != nil {
		return nil, err
	}
	r, err := decodeReply(req, data)
	return r.Conditions, err
}
