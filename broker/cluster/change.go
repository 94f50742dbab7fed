package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
)

// A ChangeHandler commits a feature's own change. It runs on the active controller, on a goroutine of the request, and may block.
// Its result, unless nil, goes back to SendChange as JSON.
type ChangeHandler func(ctx context.Context, change any) (result any, err error)

// HandleChange returns the handler for the changes that SendChange sends with the same type.
func HandleChange[C any](commit func(context.Context, C) (any, error)) ChangeHandler {
	return func(ctx context.Context, received any) (any, error) {
		change, local := received.(C)
		if !local {
			if err := json.Unmarshal(received.(json.RawMessage), &change); err != nil {
				return nil, fmt.Errorf("%w: %v", errMalformed, err)
			}
		}
		return commit(ctx, change)
	}
}

// SendChange has the controller commit a change, and returns the handler's result when this node's metadata shows it. op must be
// among the operations of features, and what names it in errors. A refusal matches a *kerr.Error. After any other error the change
// may still take effect.
func SendChange[C any](ctx context.Context, c *Client, op uint8, what string, change C) (json.RawMessage, error) {
	r, err := c.callAndAwait(ctx, &changeRequest[C]{operation(op), what, change}, c.opts.Store.AwaitPublished)
	return r.Result, err
}

// changeRequest has a json.RawMessage if it comes from another node.
type changeRequest[C any] struct {
	op     operation
	what   string
	Change C `json:"change"`
}

func (q *changeRequest[C]) operation() operation { return q.op }
func (q *changeRequest[C]) String() string       { return q.what }
func (*changeRequest[C]) mayComeFrom(int32) bool { return true }

func (q *changeRequest[C]) serve(ctx context.Context, s *service, r *reply) error {
	commit := s.Changes[uint8(q.op)]
	if commit == nil {
		return errors.ErrUnsupported
	}
	result, err := commit(ctx, q.Change)
	if err == nil && result != nil {
		r.Result, err = json.Marshal(result)
	}
	return err
}
