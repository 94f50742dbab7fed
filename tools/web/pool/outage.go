package pool

import (
	"context"
	"time"

	"millrace/tools/client/admin"
	"millrace/tools/client/health"
)

const offlineTimeout = time.Second

// Offline returns the partitions without a leader that the caller may describe. It sends a request only if this node knows
// of any, and also if ctx has ended, because it explains time-outs.
func (c *Caller) Offline(ctx context.Context) health.Offline {
	if !c.AnyOffline() {
		return nil
	}
	client, err := c.Client()
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), offlineTimeout)
	defer cancel()
	return health.FindOffline(ctx, admin.Seed(client))
}
