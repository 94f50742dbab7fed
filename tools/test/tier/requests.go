package tier

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/extension"
	"millrace/broker/feature/tier/tiers"
	"millrace/tools/test/rig"
)

const pollInterval = 200 * time.Millisecond

// ask sends a query to the first node, as a super user.
func ask[Q, A any](ctx context.Context, c *rig.Cluster, call extension.Call[Q, A], query Q) (answer A, _ error) {
	// The client's default time limit is shorter than that of a command.
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Nodes[0].Addr), kgo.RequestTimeoutOverhead(tiers.CommandTimeoutMs*time.Millisecond))
	if err != nil {
		return answer, err
	}
	defer client.Close()
	return call.Ask(ctx, client.SeedBrokers()[0], "", query)
}

func askStatus(ctx context.Context, c *rig.Cluster) (tiers.Status, error) {
	return ask(ctx, c, tiers.StatusCall, tiers.Query{})
}

func command(ctx context.Context, c *rig.Cluster, command tiers.Command) (tiers.Outcome, error) {
	o, err := ask(ctx, c, tiers.CommandCall, command)
	if err != nil {
		return o, fmt.Errorf("%s: %w", command.Verb, err)
	}
	return o, nil
}

// awaitStatus waits until the status fits.
func awaitStatus(ctx context.Context, c *rig.Cluster, what string, fits func(tiers.Status) bool) (s tiers.Status, err error) {
	err = rig.EventuallyWithin(ctx, c, rig.Patience, pollInterval, func(ctx context.Context) (err error) {
		if s, err = askStatus(ctx, c); err == nil && !fits(s) {
			s.Backups = s.Backups[max(len(s.Backups)-1, 0):]
			err = fmt.Errorf("waiting for %s: the status is %+v, and the pending backup %+v", what, s, s.Pending)
		}
		return err
	})
	return s, err
}

// awaitBackup waits for a backup with everything that has been acknowledged so far.
func awaitBackup(ctx context.Context, c *rig.Cluster) (tiers.Backup, error) {
	nowMs := time.Now().UnixMilli()
	s, err := awaitStatus(ctx, c, "a new backup", func(s tiers.Status) bool {
		return len(s.Backups) > 0 && s.Backups[len(s.Backups)-1].RecoveryMs > nowMs
	})
	if err != nil {
		return tiers.Backup{}, err
	}
	return s.Backups[len(s.Backups)-1], nil
}

// restore restores a topic, or the whole cluster if its name is empty. It returns when all replicas are in sync.
func restore(ctx context.Context, c *rig.Cluster, topic string) (tiers.Outcome, error) {
	o, err := command(ctx, c, tiers.Command{Verb: tiers.Restore, Topic: topic})
	if err != nil {
		return o, err
	}
	if len(o.Topics) == 0 {
		return o, anomalyf("the restore has no topics: %+v", o)
	}
	if _, err := awaitStatus(ctx, c, "the restore", func(s tiers.Status) bool { return s.Restoring == 0 }); err != nil {
		return o, err
	}
	return o, c.Start(ctx)
}
