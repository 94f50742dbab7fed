package broker

import (
	"context"
	"fmt"
	"hash/fnv"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	"millrace/broker/base/clock"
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
	"millrace/segment"
)

// tierFeature wires tiered storage and backups.
type tierFeature struct {
	noSteps
	b       *Broker
	service *tier.Service
}

func (*tierFeature) configs() config.Extension { return tierconfig.Extension() }

func (f *tierFeature) check(ctx context.Context, r *preflight.Report) {
	tier.CheckConfig(ctx, f.b.config, r)
}

func (f *tierFeature) declare() {
	b := f.b
	tier.AddRules(&b.seams.rules)
	b.seams.changes[tier.Operation] = cluster.HandleChange(func(ctx context.Context, c state.Change) (any, error) {
		return nil, tier.Commit(ctx, b.controller, c)
	})
	b.offers.discardRemote = state.Discard
}

func (f *tierFeature) open(Options) (err error) {
	b := f.b
	f.service, err = tier.New(tier.Options{
		Config: tierconfig.StoreOf(b.config), MemoryBytes: b.memory.Tier, Place: placeOf(b.dirs.Opened), Image: b.meta.Image,
		Change:     tier.Sender(b.client),
		Call:       func(broker int32, req kmsg.Request, done func(kmsg.Response, error)) { b.calls.Call(broker, req, done) }, // created later
		Committing: func(index int32) ([]int64, bool) { return b.transactions.Committing(index) },                             // likewise
		NowMs:      b.clock.NowMs, ExpiryMs: b.dirs.ExpiryMs, Logger: b.log,
	})
	if err != nil {
		return err
	}
	b.seams.remoteLog = f.service
	b.seams.logPolicies = append(b.seams.logPolicies, tier.LogPolicy)
	b.seams.holdsTombstones = func() bool { return state.RoundsOf(b.meta.Image()).Pending } // a backup reads like a new replica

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

func (f *tierFeature) stop() {
	if f.service != nil {
		f.service.Close()
	}
}

// placeOf identifies the log dirs and this boot of the machine.
func placeOf(dirs []*segment.Dir) string {
	h := fnv.New64a()
	fmt.Fprint(h, clock.BootID())
	for _, d := range dirs {
		// The parent tells containers apart, which all use the same path. An error only makes it a new place.
		var dir, parent unix.Stat_t
		_, _ = unix.Stat(d.Path(), &dir), unix.Stat(d.Path()+"/..", &parent)
		fmt.Fprintln(h, d.Path(), dir.Dev, parent.Dev, parent.Ino)
	}
	return strconv.FormatUint(h.Sum64(), 36)
}
