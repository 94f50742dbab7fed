package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/cluster/transport"
	"millrace/broker/meta"
	"millrace/net/wait"
	"millrace/replication/isr"
	"millrace/replication/quorum"
)

// callBackoff gives the pause before a request is repeated. A new leader ends the pause.
var callBackoff = wait.Backoff{First: time.Millisecond, Max: 100 * time.Millisecond}

var (
	errNoLeader      = fmt.Errorf("%w: the metadata quorum has no leader", transport.ErrNotSent)
	errLeaderChanged = errors.New("the controller has changed")
)

// call sends a request to the active controller, and repeats it while that is safe. ctx must end with c.ctx.
func (c *Client) call(ctx context.Context, req request) (reply, error) {
	for n := 0; ; n++ {
		if ctx.Err() != nil {
			return reply{}, fmt.Errorf("%s: %w", nameOf(req), context.Cause(ctx))
		}
		leadership, changed := c.opts.Store.Leadership()
		r, err := c.attemptWithClock(ctx, leadership, req)
		if err == nil || !c.mayRepeat(req, err) {
			return r, err
		}
		select {
		case <-time.After(callBackoff.Delay(n)):
		case <-changed:
			n = 0
		case <-ctx.Done():
			return reply{}, fmt.Errorf("%s: %w; the last attempt failed: %v", nameOf(req), context.Cause(ctx), err)
		}
	}
}

// mayRepeat reports whether another attempt can succeed, and cannot take effect a second time.
func (c *Client) mayRepeat(req request, err error) bool {
	uncertain := errors.Is(err, meta.ErrUncertain)
	if !uncertain && !errors.Is(err, transport.ErrNoReply) {
		return errors.Is(err, transport.ErrNotSent) || errors.Is(err, meta.ErrNotController)
	}
	switch req := req.(type) {
	case *forwardRequest:
		// The removal of the controller itself begins with a change of the controller, which may overtake its answer.
		return readOnly(req.request) || kmsg.Key(req.Key) == kmsg.RemoveRaftVoter
	case *producerIDsRequest, *internalTopicRequest:
		// The only voter's disk is full or hangs, and no other voter can take over. A client is waiting for the answer.
		return !uncertain || len(c.opts.Store.Members().Voters) > 1
	}
	return true
}

// callAndAwait is call, and then waits for the controller's version of the metadata. It also ends with the Client.
func (c *Client) callAndAwait(ctx context.Context, req request, await func(context.Context, int64) error) (reply, error) {
	ctx, cancel := endWith(ctx, c.ctx)
	defer cancel(nil)
	r, err := c.call(ctx, req)
	if err != nil {
		return reply{}, err
	}
	if err := await(ctx, r.Version); err != nil {
		if ctx.Err() != nil {
			err = context.Cause(ctx)
		} else if c.opts.Store.Quorum().Err() != nil {
			err = fmt.Errorf("%w: %w", ErrQuorumStopped, err)
		}
		return reply{}, fmt.Errorf("%s: wait for metadata version %d: %w", nameOf(req), r.Version, err)
	}
	return r, nil
}

// errOutdated ends a call for which a client waits.
var errOutdated = errors.New("this broker is cut off from the controller, or its metadata does not advance")

// callForClient is callAndAwait until the Store's subscribers have seen the change. While this broker is outdated, it
// does not keep the client waiting for more than a session timeout, because another broker may serve the client. An
// answer of the controller is then returned although this broker's metadata does not show it yet.
func (c *Client) callForClient(ctx context.Context, req request) (reply, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		for wait.Sleep(ctx.Done(), c.opts.Transport.Config().SessionTimeout) {
			if c.Standing() >= isr.Isolated {
				cancel(errOutdated)
			}
		}
	}()
	return c.callAndAwait(ctx, req, func(ctx context.Context, version int64) error {
		if f, ok := req.(*forwardRequest); ok && readOnly(f.request) {
			return nil
		}
		err := c.opts.Store.AwaitPublished(ctx, version)
		if context.Cause(ctx) == errOutdated {
			return nil
		}
		return err
	})
}

// attempt sends a request once, and gives up when the leadership ends.
func (c *Client) attempt(ctx context.Context, l quorum.Leadership, req request) (reply, error) {
	if l.Leader == quorum.NoNode {
		return reply{}, errNoLeader
	}
	ctx, cancel := c.during(ctx, l)
	defer cancel(nil)
	if f, ok := req.(*forwardRequest); ok {
		release, err := c.acquireSlot(ctx, f)
		if err != nil {
			return reply{}, err
		}
		defer release()
	}
	if int32(l.Leader) == c.opts.NodeID {
		return c.callLocal(ctx, req)
	}
	return c.callRemote(ctx, int32(l.Leader), req)
}

// callRemote sends a request to another voter, once.
func (c *Client) callRemote(ctx context.Context, voter int32, req request) (reply, error) {
	data, err := c.opts.Transport.Call(ctx, voter, req.operation().lane(), encodeRequest(req))
	if err != nil {
		return reply{}, err
	}
	return decodeReply(req, data)
}

// callLocal calls this node's controller. It uses a goroutine because a commit on a hung disk ignores ctx.
func (c *Client) callLocal(ctx context.Context, req request) (reply, error) {
	slots := c.localCalls[req.operation().lane()]
	select {
	case slots <- struct{}{}:
	case <-ctx.Done():
		return reply{}, fmt.Errorf("%w: %w", transport.ErrNotSent, context.Cause(ctx))
	}
	var r reply
	done := make(chan error, 1)
	go func() {
		defer func() { <-slots }()
		done <- c.service.serve(ctx, req, &r)
	}()
	select {
	case err := <-done:
		if ctx.Err() == nil || !errors.Is(err, ctx.Err()) {
			return r, err
		}
	case <-ctx.Done():
	}
	return reply{}, fmt.Errorf("%w: %w", transport.ErrNoReply, context.Cause(ctx))
}

// during returns a context that also ends when the leader or the epoch differs from l.
func (c *Client) during(ctx context.Context, l quorum.Leadership) (context.Context, context.CancelCauseFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		for {
			now, changed := c.opts.Store.Leadership()
			if now.Leader != l.Leader || now.Epoch != l.Epoch {
				cancel(errLeaderChanged)
			}
			if !wait.Receive(ctx.Done(), changed) {
				return
			}
		}
	}()
	return ctx, cancel
}

// endWith returns a context that ends with either argument, and has the cause of that one.
func endWith(ctx, other context.Context) (context.Context, context.CancelCauseFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	if other.Err() != nil {
		cancel(context.Cause(other))
	}
	stop := context.AfterFunc(other, func() { cancel(context.Cause(other)) })
	return ctx, func(cause error) { stop(); cancel(cause) }
}
