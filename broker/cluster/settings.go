package cluster

import (
	"context"
	"slices"
	"time"

	"millrace/net/wait"
)

const (
	settingsCheckInterval = time.Second
	// settingsTimeout bounds one attempt to store the settings, and is the pause after a failed one.
	settingsTimeout = 5 * time.Second
)

// settingsRequest carries meta.BrokerInfo.Settings apart from a registration.
type settingsRequest struct {
	NodeID   int32             `json:"NodeID"`
	Settings map[string]string `json:"Settings"`
}

func (*settingsRequest) operation() operation          { return opSettings }
func (q *settingsRequest) mayComeFrom(node int32) bool { return q.NodeID == node }

func (q *settingsRequest) serve(_ context.Context, s *service, _ *reply) error {
	return s.Controller.StoreSettings(q.NodeID, q.Settings)
}

// PublishSettings keeps this node's settings in the metadata until Close, and returns after the first attempt. A broker's
// registration is not enough: a controller has none, and a single node stores no settings until a second one joins.
func (c *Client) PublishSettings(ctx context.Context, settings map[string]string) {
	req := &settingsRequest{c.opts.NodeID, settings}
	pause := c.storeSettings(ctx, req)
	c.workers.Go(func() {
		for wait.Sleep(c.ctx.Done(), wait.UntilTick(pause)) {
			pause = c.storeSettings(c.ctx, req)
		}
	})
}

// storeSettings sends req if the metadata differs from it, and returns the time until the next check.
func (c *Client) storeSettings(ctx context.Context, req *settingsRequest) time.Duration {
	im := c.opts.Store.Image()
	if im.IsSingleNode() || !slices.Contains(im.NodeIDs(), req.NodeID) || len(im.SettingChanges(req.NodeID, req.Settings)) == 0 {
		return settingsCheckInterval
	}
	ctx, stop := context.WithTimeout(ctx, settingsTimeout)
	defer stop()
	if _, err := c.callAndAwait(ctx, req, c.opts.Store.AwaitApplied); err != nil {
		c.log.Debug("failed to store this node's settings in the metadata", "err", err)
		return settingsTimeout
	}
	return settingsCheckInterval
}
