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
// node calls as it starts and stops. b.seams holds the hooks that features install in the core, and b.offers the functions
// that they provide to each other.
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
	d.discardRemote = state.Discard // for mirrors, when they truncate a log that has records in the remote store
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
	// A backup reads the logs as a new replica does, so compaction must keep the tombstones while a round of it is pending.
	b.seams.holdsTombstones = func() bool { return state.RoundsOf(b.meta.Image()).Pending }

	// These offers are for queues. The first tells the age of records that only the remote store has. The other two tell
	// whether a backup still needs the records that a queue would delete: in one partition, and in all queues.
	b.offers.remoteTimeMs = f.service.TimeBoundMs
	b.offers.deletionPaused = f.service.PausesDeletion
	b.offers.acknowledgedHeld = func() bool { return state.HoldsQueues(b.meta.Image(), b.clock.NowMs()) }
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

// close waits for the requests to the remote store that were given up but are still in progress.
func (f *tierFeature) close() {
	if f.service != nil {
		f.service.CloseStore()
	}
}
