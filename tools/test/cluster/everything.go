package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/framing"
	"millrace/tools/test/rig"
)

const (
	// A shorter run has too few samples. In a longer one, validatedSubject would reach the limit of 10,000 versions.
	shortestRun, longestRun = 2 * time.Minute, 3 * time.Hour
	// calmTime separates two rounds, so that most samples are taken without a fault.
	calmTime = 15 * time.Second
)

var everythingWorkloads = []string{
	franzGo, exactlyOnce, shareGroup, delayedMessages, workQueue, mirrorTarget, mirrorSource, schemaRegistry,
	compaction, retention, topicChurn,
}

// everythingSettings make whatever is bounded reach its bound within the warm-up. With the defaults, that takes days.
var everythingSettings = []string{
	"log.slab.bytes=33554432",
	"log.journal.file.bytes=8388608",
	"log.segment.delete.delay.ms=5000",
	"log.cleaner.delete.retention.ms=600000",
	"offsets.topic.segment.bytes=1048576",
	"transaction.state.log.segment.bytes=1048576",
	"share.coordinator.state.topic.segment.bytes=1048576",
	"share.coordinator.state.topic.prune.interval.ms=30000",
	"producer.id.expiration.ms=600000",
	"transactional.id.expiration.ms=600000",
	"transaction.remove.expired.transaction.cleanup.interval.ms=60000",
	"log.scrub.interval.ms=60000",
	// The final check reads and deletes every object of the store, so these bound their number.
	"log.remote.copy.lag.ms=10000", "backup.interval.ms=60000", "backup.retention.ms=150000",
	fmt.Sprint("http.listen=0.0.0.0:", httpPort),
}

// everythingTuning also limits the memory, from which a node derives the sizes of its caches and of its metadata log. The
// limit is far above what a node uses, or the garbage collector would keep the resident memory flat despite a leak.
var everythingTuning = tuning{
	settings: everythingSettings, environment: []string{"GOMEMLIMIT=1GiB"},
	patience: 3 * rig.Patience, tieredSegmentAge: 10 * time.Second, registrationInterval: 3 * time.Second,
}

// drawEverything returns the schedule of --everything. It has more rounds than fit into the duration.
func drawEverything(seed uint64, c choices, duration time.Duration) schedule {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), choices: c}
	g.schedule = schedule{seed: seed, topology: threeNodes, workloads: everythingWorkloads, consumerProtocol: g.oneIn(2), duration: duration}
	if len(c.workloads) > 0 {
		g.schedule.workloads = c.workloads
	}
	drawRounds := func(during time.Duration, leftOut ...kind) {
		g.choices.kinds = slices.DeleteFunc(slices.Clone(g.choices.kinds), func(k kind) bool { return slices.Contains(leftOut, k) })
		for i := time.Duration(0); i < during && len(g.choices.kinds) > 0; i += calmTime {
			g.addRound(oneOf(g, g.drawLongRound, g.drawShortRound))
		}
	}
	drawRounds(duration/3, corruption, drain)
	g.schedule.firstLateRound = len(g.schedule.rounds)
	// A new preferred leader would move connections and memory from one node to another for good.
	drawRounds(duration*2/3, kill, stop, powerLoss, failingDisk, balance, reassignment)
	g.schedule.store = g.drawStore()
	g.schedule.store.backups, g.schedule.store.encrypted = true, true
	for i := range g.schedule.store.faults {
		if g.oneIn(2) { // a fault of the store excuses most standstills
			g.schedule.store.faults[i] = nil
		}
	}
	return g.schedule
}

// longRun is the state of a trial with --everything.
type longRun struct {
	*trial
	began   time.Time
	samples *sampler
	rounds  atomic.Int64 // that have ended

	mu          sync.Mutex
	standstills []error
}

// runEverything returns an error if the run cannot go on. It leaves the other failures in t.postponed.
func (t *trial) runEverything(ctx context.Context) (err error) {
	r := &longRun{trial: t, began: time.Now()}
	if r.samples, err = newSampler(t.cluster, t.job.Dir, r.began); err != nil {
		return err
	}
	r.announce("the workloads have started; the samples and logs are in %s", t.job.Dir)
	stopWatching := t.watchSafetyAnd(ctx,
		periodic{pollInterval, r.postponing(t.checkLiveness)}, periodic{time.Second, r.postponing(t.checkTruth)},
		periodic{min(t.schedule.duration/120, 5*time.Second), r.samples.take}, periodic{time.Minute, r.printProgress})
	lastRestart, err := r.disturb(ctx)
	stopWatching()
	if err != nil {
		return err
	}
	r.announce("%d rounds of faults are over", r.rounds.Load())
	growth := r.samples.judge(lastRestart, os.Stdout)
	if growth != nil {
		growth = errors.Join(growth, r.samples.saveProfiles(ctx))
	}
	t.postponed = errors.Join(growth, errors.Join(r.standstills...))
	return nil
}

func (r *longRun) announce(format string, args ...any) {
	line := fmt.Sprintf(format, args...)
	r.timeline.Print(line)
	fmt.Printf("%v: %s\n", time.Since(r.began).Round(time.Second), line)
}

// postponing makes a failure of liveness or truth fail the run only at its end, which then still judges loss and growth.
func (r *longRun) postponing(check func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		err := check(ctx)
		if err == nil || ctx.Err() != nil {
			return nil
		}
		if exited := r.cluster.CheckRunning(); exited != nil {
			return exited
		}
		r.monitor.excuseAllBut(nil)
		r.announce("FAIL, but the run goes on: %v", err)
		r.mu.Lock()
		defer r.mu.Unlock()
		r.standstills = append(r.standstills, err)
		return nil
	}
}

// disturb runs all faults, and returns the time from which no node was restarted.
func (r *longRun) disturb(ctx context.Context) (lastRestart time.Time, _ error) {
	s := r.schedule
	if err := errors.Join(r.settle(ctx), r.checkRefusals(ctx)); err != nil {
		return lastRestart, err
	}
	if err := r.runRoundsUntil(ctx, 0, s.firstLateRound, s.duration/3); err != nil {
		return lastRestart, err
	}
	for _, n := range r.cluster.nodes {
		in := injector{trial: r.trial, began: time.Now()}
		if err := in.run(ctx, fault{kind: stop, victims: []victim{{node: n.id}}}); err != nil {
			return lastRestart, err
		}
		if err := r.settle(ctx); err != nil {
			return lastRestart, fmt.Errorf("after the restart of node %d: %w", n.id, err)
		}
	}
	lastRestart = time.Now()
	r.announce("the rolling restart is over, and no further fault restarts a node")
	if err := r.runRoundsUntil(ctx, s.firstLateRound, len(s.rounds), s.duration); err != nil {
		return lastRestart, err
	}
	return lastRestart, errors.Join(r.checkRefusals(ctx), r.checkBackupSince(ctx, lastRestart))
}

// runRoundsUntil runs those of the rounds in [first, end) that fit before a time of the run, and waits for that time.
func (r *longRun) runRoundsUntil(ctx context.Context, first, end int, until time.Duration) error {
	left := func() time.Duration { return until - time.Since(r.began) }
	for i := first; i < end; i++ {
		if r.schedule.rounds[i].end() > left() {
			continue
		}
		if err := r.runRound(ctx, i); err != nil {
			return err
		}
		r.rounds.Add(1)
		for _, n := range r.cluster.nodes {
			n.forgetDamage()
		}
		if err := rig.Sleep(ctx, min(calmTime, left())); err != nil {
			return err
		}
	}
	return rig.Sleep(ctx, left())
}

// checkRefusals shows that the authorizer and the validation are on.
func (r *longRun) checkRefusals(ctx context.Context) error {
	err := r.checkRefusal(ctx, "stranger", rig.WorkloadTopic, kerr.TopicAuthorizationFailed)
	if err == nil && slices.Contains(r.schedule.workloads, schemaRegistry) {
		err = r.checkRefusal(ctx, "workload", validatedTopic, kerr.InvalidRecord)
	}
	return err
}

func (r *longRun) checkRefusal(ctx context.Context, user, topic string, want error) error {
	opts, err := r.cluster.security.optionsOf(user)
	if err != nil {
		return err
	}
	return r.cluster.eventually(ctx, func(ctx context.Context) error {
		client, err := kgo.NewClient(slices.Concat(rig.ClientOptions(r.cluster.bootstrap()), opts, []kgo.Opt{kgo.DisableIdempotentWrite()})...)
		if err != nil {
			return err
		}
		defer client.Close()
		switch err := client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: framing.AppendID(nil, 1<<30)}).FirstErr(); {
		case err == nil:
			return r.failOn(fmt.Errorf("%w: %s has accepted a record of user %s with an unknown schema", rig.ErrAnomaly, topic, user))
		case !errors.Is(err, want):
			return fmt.Errorf("produce to %s as %s: got %w, want %w", topic, user, err, want)
		}
		return nil
	})
}

// checkBackupSince shows that the continuous backups go on.
func (r *longRun) checkBackupSince(ctx context.Context, since time.Time) error {
	return r.cluster.eventually(ctx, func(ctx context.Context) error {
		s, err := r.tiered.status(ctx)
		if err == nil && (s.Late || len(s.Backups) == 0 || s.Backups[len(s.Backups)-1].CreatedMs < since.UnixMilli()) {
			err = fmt.Errorf("the backups are late: %+v are complete, and %+v is pending", s.Backups, s.Pending)
		}
		return err
	})
}

func (r *longRun) printProgress(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, statusLimit)
	defer cancel()
	store := "no answer"
	if s, err := r.tiered.status(ctx); err == nil {
		store = fmt.Sprintf("%d objects, %d MiB, %d backups", s.Objects, s.Bytes>>20, len(s.Backups))
	}
	r.announce("%d rounds; %s; %s; store: %s", r.rounds.Load(), r.records.Summary(), r.samples.describe(), store)
	return nil
}
