package broker

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/api/data"
	"millrace/broker/base/config"
	"millrace/broker/base/extension"
	"millrace/broker/base/extension/counts"
	"millrace/broker/base/extension/workers"
	"millrace/broker/base/metrics"
	"millrace/broker/base/metrics/condition"
	"millrace/broker/base/metrics/status"
	"millrace/broker/feature/queue"
	"millrace/broker/feature/queue/backlog"
	"millrace/broker/feature/queue/backlog/report"
	"millrace/broker/feature/queue/consumed"
	"millrace/broker/feature/queue/delay"
	"millrace/broker/feature/queue/delay/due"
	"millrace/broker/feature/queue/header"
	"millrace/broker/feature/queue/lookup"
	"millrace/broker/feature/queue/lookup/keyindex"
	"millrace/broker/feature/queue/mark"
	"millrace/broker/feature/queue/queueconfig"
	"millrace/broker/feature/queue/trace"
	"millrace/broker/feature/queue/visible"
	"millrace/broker/feature/queue/waiting"
	"millrace/replication"
)

// queueFeature connects the broker to the services that let a topic work as a message queue: delays, priorities, filters,
// views, expiry, look-ups and the deletion of acknowledged records. It implements the interface feature (features.go), whose
// methods are the steps that the node calls as it starts and stops.
//
// A feature is connected through two fields of the Broker:
//   - b.seams holds the hooks that features install in the core of the broker.
//   - b.offers holds the functions that features provide to each other.
type queueFeature struct {
	noSteps  // implements the remaining steps, which do nothing
	b        *Broker
	delay    *delay.Service    // delivers delayed messages when they are due
	consumed *consumed.Service // deletes the records that have been consumed or have expired
	counts   *report.Service   // counts the backlog of queues
	indexes  *keyindex.Service // indexes records by key
	lookups  *lookup.Service   // answers the requests that look for a record
	filter   *visible.Filter   // decides which records a consumer may see
}

func (*queueFeature) configs() config.Extension { return queueconfig.Extension() }

func (*queueFeature) declare(d *declarations) {
	queue.AddRules(&d.rules)
	d.sideFilePrefixes = append(d.sideFilePrefixes, due.FilePrefix)
	d.configRights = append(d.configRights, queue.ConfigRights)
}

// open installs the hooks. It runs before any partition is open. The services are created later, in connect, so the hooks
// reach them through closures.
func (f *queueFeature) open(Options) error {
	b := f.b
	// The delay service checks each append, and may refuse it.
	b.seams.appendChecks = append(b.seams.appendChecks, func(a data.Append) data.Rules { return f.delay.CheckAppend(a) })

	// Consumers and share groups must not see some records, such as delayed messages that are not due. One filter serves both.
	f.filter = &visible.Filter{Image: b.meta.Image, Slots: b.decompressionSlots}
	b.seams.fetchFilter, b.seams.shareFilter = f.filter, f.filter

	// A dead letter is the copy of a record that a share group has given up on. Headers that would delay or expire the copy
	// too get other names in it.
	b.seams.renamesDeadLetterHeader = header.RenamedInDeadLetter

	// A queue may still need old records, for example a delayed message that is not due yet. Its log therefore has a hold:
	// the first offset that may not be deleted. The log policies make deletion respect the hold. DeleteRecords calls
	// raiseHold to move the hold forward, as far as is possible without losing a delayed message.
	b.seams.logPolicies = append(b.seams.logPolicies, delay.LogPolicy, consumed.LogPolicy, keyindex.LogPolicy)
	b.seams.raiseHold = func(ctx context.Context, p *replication.Partition, offset int64) error {
		return f.delay.RaiseHold(ctx, p, offset)
	}
	b.seams.progressStored = f.wake // called when a share group's progress has been stored

	// The log of a queue has records that consumers never see, so lag is not a difference of offsets. The partition
	// leaders count it instead.
	leaders := report.Client{Image: b.meta.Image, Call: b.calls.Call}
	b.seams.countLag, b.seams.countShareLag = leaders.Count, leaders.ShareLag

	// These two are for the mirror feature, which copies topics from another cluster. When a mirror cuts off the end of a log,
	// it does not save the records that only cancel or purge delayed messages (hasNoContent). And it may copy delayed messages
	// only while the topic's index of them has memory left (admitDelayed).
	b.offers.hasNoContent = mark.HasNoContent
	b.offers.admitDelayed = func(topic string) error { return f.delay.AdmitCopied(topic) }
	return nil
}

// wake tells f.consumed that more records of a partition may be deletable. Its callers are created before f.consumed, so
// they cannot be given f.consumed.Wake itself.
func (f *queueFeature) wake(p *replication.Partition) { f.consumed.Wake(p) }

// connect creates the services, which need the replicas, the coordinators and the offers of other features.
//
// Three of the offers come from tiered storage. During a backup, deletionPaused keeps a partition's hold where it is, and
// backupHoldsQueues keeps finished records from being deleted. remoteTimeMs gives the age of a backlog that begins in tiered storage.
func (f *queueFeature) connect(o Options) {
	b := f.b
	// Filters on fields need decoders for records with a schema. The schema feature offers them, and tests pass their own.
	if decoders := cmp.Or(o.Decoders, b.offers.decoders); decoders != nil {
		f.filter.Schemas = visible.NewSchemas(decoders, o.Memory)
	}
	f.delay = delay.New(delay.Options{
		Image: b.meta.Image, Replicas: b.replicas, NowMs: b.clock.NowMs, Doubt: b.clock.Doubt, Logger: b.log,
		Slots: b.decompressionSlots, IndexBytes: b.memory.Waiting, ChargeRepeats: b.quotas.ChargeRepeats, HoldRaised: f.wake,
		HoldPaused: b.offers.deletionPaused,
	})
	counter := backlog.NewCounter(backlog.CounterOptions{
		NowMs: b.clock.NowMs, Slots: b.decompressionSlots, Schemas: f.filter.Schemas, MaxBytes: b.memory.Backlog,
	})
	f.counts = report.New(report.Options{
		Image: b.meta.Image, Replica: b.replicas.Lookup, NowMs: b.clock.NowMs, Counter: counter,
		Shares: b.shares, Delay: f.delay, Quotas: b.quotas, Authorizer: b.authorizer, TieredTimeMs: b.offers.remoteTimeMs,
	})
	// Records expire by the earlier of two clocks: the cluster's time, and the time that the log dirs use for deletion. The
	// latter is 0 while nothing may be deleted, so no record is deleted as expired then.
	expiryMs := func() int64 { return min(b.clock.NowMs(), b.dirs.ExpiryMs()) }
	// Looking up the coordinator of any group, here the one named "", creates the offsets topic if it is missing.
	createOffsetsTopic := func() { b.groups.Find("", b.config.Cluster.InterBrokerListener) }
	f.consumed = consumed.New(consumed.Options{
		Image: b.meta.Image, Replicas: b.replicas, MayDelete: b.dirs.MayDelete, Call: b.calls.Call, Logger: b.log,
		ExpiryMs: expiryMs, Held: b.offers.backupHoldsQueues, CreateOffsetsTopic: createOffsetsTopic,
		Shares: b.shares, Backlog: counter, Delay: f.delay, Slots: b.decompressionSlots, Schemas: f.filter.Schemas,
	})
	f.indexes = keyindex.New(keyindex.Options{Image: b.meta.Image, Replicas: b.replicas, Slots: b.decompressionSlots, Logger: b.log})
	f.lookups = lookup.New(lookup.Options{
		Image: b.meta.Image, Replica: b.replicas.Lookup, Indexes: f.indexes, NowMs: b.clock.NowMs,
		Shares: b.shares, Slots: b.decompressionSlots, Schemas: f.filter.Schemas, Quotas: b.quotas, Authorizer: b.authorizer,
	})
}

func (*queueFeature) calls() []extension.Kind {
	return []extension.Kind{
		trace.FindCall.Kind(), trace.RecordCall.Kind(), counts.Call.Kind(), workers.Call.Kind(), status.QueueCall.Kind(),
		waiting.ListCall.Kind(), waiting.CancelCall.Kind(), waiting.PurgeCall.Kind(),
	}
}

func (f *queueFeature) handlers() []extension.Handler {
	// errorCode answers an error that has no protocol code of its own with INVALID_REQUEST.
	errorCode := extension.CodeOr(kerr.InvalidRequest)
	all := append(f.delay.Handlers(f.b.data), counts.Call.Serve(errorCode, f.counts.Answer),
		workers.Call.Serve(errorCode, f.counts.AnswerWorkers), status.QueueCall.Serve(errorCode, f.counts.AnswerHistory))
	return append(all, f.lookups.Handlers()...)
}

func (f *queueFeature) start() {
	f.indexes.Start()
	f.consumed.Start()
	f.delay.Start()
	f.b.backgroundTasks.Go(func() { f.counts.RecordHistory(f.b.running) })
}

func (f *queueFeature) metrics() []metrics.Metric {
	return slices.Concat(f.indexes.Metrics(), f.lookups.Metrics(), f.consumed.Metrics(), f.counts.Metrics(), f.delay.Metrics())
}

func (f *queueFeature) checkHealth(l *condition.List) {
	f.delay.Check(l)
	f.consumed.Check(l)
}

func (f *queueFeature) close() {
	if f.consumed != nil { // nil if the start failed before connect, which creates all the services
		f.consumed.Close()
		f.delay.Close()
		f.indexes.Close()
	}
}
