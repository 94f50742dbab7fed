package broker

import (
	"context"

	"millrace/broker/base/config"
	"millrace/broker/base/extension"
	"millrace/broker/base/metrics"
	"millrace/broker/base/metrics/condition"
	"millrace/broker/base/preflight"
	"millrace/broker/cluster"
	"millrace/broker/feature/tier"
	"millrace/broker/feature/tier/state"
	"millrace/broker/feature/tier/tierconfig"
	"millrace/broker/feature/tier/tiers"
)

// tierFeature wires tiered storage and backups. Its methods are the steps of the interface feature (features.go), which the
// node calls as it starts and stops. Broker.seams holds the hooks that features install in the core, and Broker.offers holds
// the functions that features provide to each other.
type tierFeature struct {
	noSteps
	b       *Broker
	service *tier.Service // nil until open
}

func (*tierFeature) configs() config.Extension { return tierconfig.Extension() }

func (f *tierFeature) check(ctx context.Context, r *preflight.Report) {
	tier.CheckConfig(ctx, f.b.config, r)
}

// declare adds the controller's rules for tiered storage, and the handler with which the active controller commits its
// changes.
func (f *tierFeature) declare(d *declarations) {
	tier.AddRules(&d.rules)
	d.changes[tier.Operation] = cluster.HandleChange(func(ctx context.Context, c state.Change) (any, error) {
		return nil, tier.Commit(ctx, f.b.controller, c)
	})
	// A mirror, which copies topics from another cluster, needs this when it truncates a log that has records in the remote store.
	d.discardRemote = state.Discard
}

// open creates the service and installs the hooks. It runs before any partition is open.
func (f *tierFeature) open(Options) (err error) {
	b := f.b
	f.service, err = tier.New(tier.Options{
		Config: tierconfig.StoreOf(b.config), MemoryBytes: b.memory.Tier, Place: tier.PlaceOf(b.dirs.Opened), Image: b.meta.Image,
		Change:     tier.Sender(b.client),
		Call:       b.calls.Call,
		Committing: func(index int32) ([]int64, bool) { return b.transactions.Committing(index) }, // b.transactions is set later
		NowMs:      b.clock.NowMs, ExpiryMs: b.dirs.ExpiryMs, Logger: b.log,
	})
	if err != nil {
		return err
	}
	b.seams.remoteLog = f.service
	b.seams.logPolicies = append(b.seams.logPolicies, tier.LogPolicy)
	// A backup reads the logs as a new replica does, so compaction must keep the tombstones while a backup round is pending.
	b.seams.holdsTombstones = func() bool { return state.RoundsOf(b.meta.Image()).Pending }

	// These offers are for queues, which are topics that delete consumed records:
	//   - remoteTimeMs tells the age of records that only the remote store has.
	//   - deletionPaused tells whether a backup still needs the records that one partition would delete.
	//   - backupHoldsQueues tells the same for all queues at once.
	b.offers.remoteTimeMs = f.service.TimeBoundMs
	b.offers.deletionPaused = f.service.PausesDeletion
	b.offers.backupHoldsQueues = func() bool { return state.HoldsQueues(b.meta.Image(), b.clock.NowMs()) }
	return nil
}

func (*tierFeature) calls() []extension.Kind {
	return []extension.Kind{tiers.StatusCall.Kind(), tiers.TopicCall.Kind(), tiers.CommandCall.Kind(), tier.NodeCall.Kind()}
}

func (f *tierFeature) handlers() []extension.Handler { return f.service.Handlers() }
func (f *tierFeature) start()                        { f.service.Start(f.b.replicas) }
func (f *tierFeature) metrics() []metrics.Metric     { return f.service.Metrics() }
func (f *tierFeature) checkHealth(l *condition.List) { f.service.Check(l) }

// stop ends the background work before the listeners close.
func (f *tierFeature) stop() {
	if f.service != nil {
		f.service.Close()
	}
}

// close waits for the requests to the remote store that were abandoned but are still in progress.
func (f *tierFeature) close() {
	if f.service != nil {
		f.service.CloseStore()
	}
}
