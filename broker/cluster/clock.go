package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"millrace/broker/base/clock"
	"millrace/replication/quorum"
)

// attemptWithClock is attempt, but a heartbeat also compares this node's clock with the others. Each attempt has its own
// report, because an old one would look like a clock that is behind.
func (c *Client) attemptWithClock(ctx context.Context, l quorum.Leadership, req request) (reply, error) {
	original, ok := req.(*heartbeatRequest)
	if !ok || c.opts.Clock == nil {
		return c.attempt(ctx, l, req)
	}
	report, answered := c.opts.Clock.Report()
	timed := *original                    // an abandoned direct call may still read the previous copy
	timed.Clock, _ = json.Marshal(report) // it has only numbers
	r, err := c.attempt(ctx, l, &timed)
	var verdict *clock.Verdict // nil if the answer has none
	if err == nil && (r.Clock == nil || json.Unmarshal(r.Clock, &verdict) == nil) {
		answered(verdict)
	}
	return r, err
}

// compareClock answers the report in a heartbeat. It must run before anything that may wait.
func (s *service) compareClock(broker int32, text json.RawMessage) json.RawMessage {
	if s.Clock == nil || text == nil {
		return nil
	}
	im := s.Store.Image()
	e := clock.Electorate{Self: im.NodeID, Size: len(im.Brokers), Session: im.Config.Cluster.SessionTimeout}
	e.Single = s.Store.Alone() || im.IsSingleNode()
	if !im.HasBroker(im.NodeID) {
		e.Size++
	}
	var report clock.Report
	var verdict clock.Verdict
	if im.HasBroker(broker) && json.Unmarshal(text, &report) == nil {
		verdict = s.Clock.Compare(broker, report, e)
	}
	answer, _ := json.Marshal(verdict) // it has only numbers and a string
	return answer
}

// AwaitClock returns when the heartbeats have told this node the cluster's time.
func (l *Lifecycle) AwaitClock(ctx context.Context) error {
	ctx, cancel := l.client.whileStarting(ctx)
	defer cancel(nil)
	defer time.AfterFunc(time.Second, func() {
		l.client.log.Info("waiting for the other brokers to report their clocks, for up to broker.session.timeout.ms")
	}).Stop()
	select {
	case <-l.client.opts.Clock.Decided():
		return nil
	case err := <-l.fatal:
		return err
	case <-ctx.Done():
		return fmt.Errorf("compare the clock with those of the other nodes: %w", context.Cause(ctx))
	}
}
