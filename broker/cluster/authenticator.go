package cluster

import (
	"context"
	"encoding/json"
	"errors"
)

// authenticatorRequest asks a voter to record a Kerberos login. Like levelRequest, any voter answers it.
type authenticatorRequest struct {
	Login json.RawMessage `json:"Login,omitempty"`
}

func (*authenticatorRequest) operation() operation   { return opAuthenticator }
func (*authenticatorRequest) mayComeFrom(int32) bool { return true }

func (q *authenticatorRequest) serve(ctx context.Context, s *service, r *reply) error {
	if s.RecordAuthenticator == nil {
		return nil
	}
	if err := s.RecordAuthenticator(ctx, q.Login); err != nil {
		r.Refusal = err.Error()
	}
	return nil
}

// RecordAuthenticator returns the result of another voter's Options.RecordAuthenticator.
func (c *Client) RecordAuthenticator(ctx context.Context, voter int32, login json.RawMessage) error {
	r, err := c.callRemote(ctx, voter, &authenticatorRequest{login})
	if r.Refusal != "" {
		return errors.New(r.Refusal)
	}
	return err
}
