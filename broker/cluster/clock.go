package cluster

import (
	"context"
	"encoding/json"
	"fmt"

	"millrace/replication/quorum"
)

// Clock is a node's clock, whose messages the heartbeats carry. Its methods do not block.
type Clock interface {
	// Report returns a report to send at once, and a function that takes the answer, which is nil if there is none.
	Report() (report json.RawMessage, answered func(json.RawMessage))
	// Compare answers a broker's report on the active controller.
	Compare(broker int32, report json.RawMessage) json.RawMessage
	// Decided returns a channel that is closed once the answers have said what the time is.
	Decided() <-chan struct{}
}

// attemptWithClock is attempt, but a heartbeat also compares this node's clock with the others. Each attempt has its own
// report, because an old one would look like a clock that is behind.
func (c *Client) attemptWithClock(ctx context.Context, l quorum.Leadership, req request) (reply, error) {
	original, ok := req.(*heartbeatRequest)
	if !ok || c.opts.Clock == nil {
		return c.attempt(ctx, l, req)
	}
	report, answered := c.opts.Clock.Report()
	timed := *original // an abandoned direct call may still read the previous copy
	timed.Clock = report
	r, err := c.attempt(ctx, l, &timed)
	if err == nil {
		answered(r.Clock)
	}
	return r, err
}

// compareClock answers the report in a heartbeat. It must run before anything that may wait.
func (s *service) compareClock(broker int32, report json.RawMessage) json.RawMessage {
	if s.clock == nil || report == nil {
		return nil
	}
	return s.clock.Compare(broker, report)
}

// AwaitClock returns when the heartbeats have told this node the cluster's time.
func (l *Lifecycle) AwaitClock(ctx context.Context) error {
	ctx, cancel := l.client.whileStarting(ctx)
	defer cancel(nil)
	select {
	case <-l.client.opts.Clock.Decided():
		return nil
	case err := <-l.fatal:
		return err
	case <-ctx.Done():
		return fmt.Errorf("compare the clock with those of the other nodes: %w", context.Cause(ctx))
	}
}
