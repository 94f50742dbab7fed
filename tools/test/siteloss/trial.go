package siteloss

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/feature/mirror/mirrors"
	"millrace/tools/test/rig"
	"millrace/tools/test/rig/mirrored"
)

const (
	loadTick     = 20 * time.Millisecond
	pollInterval = 100 * time.Millisecond
)

// A trial is one run of the suite.
type trial struct {
	options
	rng        *rand.Rand
	drill      drill
	began      time.Time
	commandLog *log.Logger

	active, standby *site // between the rounds, the standby site copies the active one
	load            *mirrored.Load
	writers         *mirrored.Writers
	group           group
	leaveGroup      func(lost bool) error
}

func (t *trial) prepare(dir string) (err error) {
	if t.drill, err = readDrill(); err != nil {
		return err
	}
	file, err := os.Create(filepath.Join(dir, "commands.log")) // stays open until the process exits
	if err != nil {
		return err
	}
	t.began, t.commandLog = time.Now(), log.New(file, "", log.Lmicroseconds)
	if t.active, err = newSite(t.Binary, dir, "A"); err != nil {
		return err
	}
	t.standby, err = newSite(t.Binary, dir, "B")
	t.active.other, t.standby.other = t.standby, t.active
	return err
}

func (t *trial) logf(format string, args ...any) {
	fmt.Printf("%6.1fs %s\n", time.Since(t.began).Seconds(), fmt.Sprintf(format, args...))
}

// pause waits for a random time.
func (t *trial) pause(ctx context.Context, longest time.Duration) error {
	return rig.Sleep(ctx, time.Duration(t.rng.Int64N(int64(longest))))
}

// CheckRunning implements rig.Nodes.
func (t *trial) CheckRunning() error {
	return errors.Join(t.active.CheckRunning(), t.standby.CheckRunning())
}

func (t *trial) eventually(ctx context.Context, f func(context.Context) error) error {
	var anomaly error
	err := rig.EventuallyWithin(ctx, t, rig.Patience, pollInterval, func(ctx context.Context) error {
		err := f(ctx)
		if errors.Is(err, rig.ErrAnomaly) {
			anomaly, err = err, nil
		}
		return err
	})
	return errors.Join(err, anomaly)
}

func (t *trial) run(ctx context.Context) (err error) {
	t.logf("seed %d", t.Seed)
	if err := rig.Together([]*site{t.active, t.standby}, func(s *site) error { return s.Start(ctx) }); err != nil {
		return err
	}
	if t.load, err = mirrored.NewLoad(ctx, t.active.Bootstrap(), prefix, t.Seed, loadTick); err != nil {
		return err
	}
	t.group.topic = t.load.Events
	if err := t.startClients(ctx, t.active); err != nil {
		return err
	}
	if err := t.command(ctx, "mirror create", t.standby); err != nil {
		return err
	}
	for round := range t.rounds {
		if round > 0 {
			err = t.switchSites(ctx)
		}
		if err == nil {
			err = t.runRound(ctx)
		}
		if err != nil {
			return fmt.Errorf("round %d: %w", round+1, err)
		}
	}
	return t.finish(ctx)
}

func (t *trial) runRound(ctx context.Context) error {
	for _, step := range []func(context.Context) error{t.awaitProtection, t.loseSite, t.restoreSite, t.switchSites} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (t *trial) startClients(ctx context.Context, s *site) (err error) {
	if t.leaveGroup, err = t.group.join(ctx, s); err != nil {
		return err
	}
	return t.startWriters(ctx, s)
}

func (t *trial) startWriters(ctx context.Context, s *site) error {
	t.writers = t.load.Write(ctx, s.Bootstrap())
	return rig.AwaitGrowth(ctx, t, t.load.Progress, t.load.Failures)
}

func (t *trial) stopWriters(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, rig.Patience)
	defer cancel()
	return errors.Join(t.writers.Stop(ctx), t.load.Failures())
}

// awaitProtection waits until the standby site has records and offsets, and the active one has had time to compact.
func (t *trial) awaitProtection(ctx context.Context) error {
	err := t.eventually(ctx, func(ctx context.Context) error {
		offsets, err := t.group.offsets(ctx, t.standby)
		if err == nil && slices.Contains(offsets[:], 0) {
			err = fmt.Errorf("the group has the offsets %v on site %s", offsets, t.standby.name)
		}
		return err
	})
	if err != nil {
		return err
	}
	return errors.Join(t.awaitCaughtUp(ctx), t.pause(ctx, 6*time.Second))
}

func (t *trial) awaitCaughtUp(ctx context.Context) error {
	return t.eventually(ctx, func(ctx context.Context) error { return t.command(ctx, "mirror status", t.standby) })
}

// loseSite kills the active site, and moves the clients to the other.
func (t *trial) loseSite(ctx context.Context) error {
	if t.rng.IntN(2) == 0 { // on loopback the mirror would otherwise be only milliseconds behind
		t.logf("site %s: mirror pause", t.standby.name)
		if err := errors.Join(t.cli(ctx, "mirror pause "+mirrorName+" --brokers HERE", t.standby), t.pause(ctx, 5*time.Second)); err != nil {
			return err
		}
	}
	if err := errors.Join(t.CheckRunning(), t.load.Failures(), t.active.Kill()); err != nil {
		return err
	}
	t.logf("site %s: killed all nodes", t.active.name)
	t.writers.Abandon()
	if err := t.leaveGroup(true); err != nil {
		return err
	}
	t.active, t.standby = t.standby, t.active
	if _, err := t.transit(ctx, failover, t.active); err != nil {
		return err
	}
	return t.startClients(ctx, t.active)
}

// restoreSite starts the lost site, and makes it a copy.
func (t *trial) restoreSite(ctx context.Context) error {
	if err := t.standby.Start(ctx); err != nil {
		return err
	}
	if t.rng.IntN(2) == 0 {
		t.logf("site %s: producers that were not moved write to it", t.standby.name)
		if err := errors.Join(t.stopWriters(ctx), t.startWriters(ctx, t.standby), t.pause(ctx, 4*time.Second)); err != nil {
			return err
		}
		t.writers.Abandon()
		if err := t.startWriters(ctx, t.active); err != nil {
			return err
		}
	}
	return t.failBack(ctx, false)
}

// switchSites is the planned switch to the standby site.
func (t *trial) switchSites(ctx context.Context) error {
	if err := errors.Join(t.awaitCaughtUp(ctx), t.stopWriters(ctx), t.leaveGroup(false), t.compare(ctx)); err != nil {
		return err
	}
	t.active, t.standby = t.standby, t.active
	if err := t.confirmCompaction(ctx); err != nil {
		return err
	}
	if _, err := t.transit(ctx, promote, t.active); err != nil {
		return err
	}
	err := t.eventually(ctx, func(ctx context.Context) error {
		old, oldErr := t.group.offsets(ctx, t.standby)
		moved, err := t.group.offsets(ctx, t.active)
		if err = errors.Join(err, oldErr); err == nil && moved != old {
			err = fmt.Errorf("%w: the group had the offsets %v, and has %v after the promotion", rig.ErrAnomaly, old, moved)
		}
		return err
	})
	if err != nil {
		return err
	}
	if err := t.startClients(ctx, t.active); err != nil {
		return err
	}
	return t.failBack(ctx, true)
}

// confirmCompaction follows the advice of a mirror whose source has compacted a topic while it was out of contact. The mirror would
// otherwise refuse the promotion. The caller has compared the sites, so the copy lacks no tombstone.
func (t *trial) confirmCompaction(ctx context.Context) error {
	return t.eventually(ctx, func(ctx context.Context) error {
		m, err := t.active.status(ctx)
		if err != nil || !strings.Contains(fmt.Sprint(m.Warnings), "while it was out of contact") {
			return err
		}
		t.logf("site %s: confirming a compaction", t.active.name)
		return t.cli(ctx, "mirror resume "+mirrorName+" --topics '*.state' --skip-deleted --brokers "+t.active.Bootstrap(), t.active)
	})
}

func (t *trial) compare(ctx context.Context) error {
	return t.eventually(ctx, func(ctx context.Context) error {
		return t.load.Compare(ctx, t.active.Bootstrap(), t.standby.Bootstrap())
	})
}

// failBack makes the standby site a copy, and checks that it has kept what both sites have.
func (t *trial) failBack(ctx context.Context, planned bool) error {
	promoted, err := t.active.awaitAll(ctx, mirrors.Promoted)
	if err != nil {
		return err
	}
	before, err := t.firstEpoch(ctx)
	if err != nil {
		return err
	}
	m, err := t.transit(ctx, failback, t.standby)
	if err != nil {
		return err
	}
	for _, topic := range t.load.Topics() {
		theirs, own := partitionsOf(promoted, topic), partitionsOf(m, topic)
		if len(theirs) != mirrored.Partitions || len(own) != mirrored.Partitions {
			return fmt.Errorf("a mirror lacks partitions of %s: %+v, %+v", topic, theirs, own)
		}
		for i, p := range own {
			end := theirs[i].Promotion.End
			t.logf("  %s-%d: copied up to %d, %d transactions aborted; cut %+v", topic, i, end, theirs[i].Promotion.AbortedCount, p.Cut)
			// A compacted partition is cut where its first open transaction begins.
			if p.Cut == nil || p.Cut.Offset > end || p.Cut.Offset < end && topic != t.load.State || planned && (p.Cut.End != end || p.Cut.Saved > 0) {
				return fmt.Errorf("%w: %s-%d was copied up to offset %d, and has the cut %+v", rig.ErrAnomaly, topic, i, end, p.Cut)
			}
		}
	}
	after, err := t.firstEpoch(ctx)
	if err == nil && after != before {
		err = fmt.Errorf("%w: the failback has copied the first batch again, in leader epoch %d instead of %d", rig.ErrAnomaly, after, before)
	}
	return err
}

// firstEpoch returns the leader epoch in which the standby site has appended its first event.
func (t *trial) firstEpoch(ctx context.Context) (epoch int32, err error) {
	err = t.eventually(ctx, func(ctx context.Context) error {
		batches, err := mirrored.ReadBatches(ctx, t.standby.Bootstrap(), t.load.Events, 0, 0, 1)
		if err == nil {
			epoch = batches[0].LeaderEpoch()
		}
		return err
	})
	return epoch, err
}

func partitionsOf(m mirrors.Mirror, topic string) []mirrors.Partition {
	for _, t := range m.Topics {
		if t.Name == topic {
			return t.Partitions
		}
	}
	return nil
}

func (t *trial) finish(ctx context.Context) error {
	if err := errors.Join(t.stopWriters(ctx), t.compare(ctx), t.eventually(ctx, t.checkGroup), t.leaveGroup(false)); err != nil {
		return err
	}
	var summary string
	err := t.eventually(ctx, func(ctx context.Context) error {
		saved, err := t.readCuts(ctx)
		if err == nil {
			summary, err = t.load.Check(ctx, t.active.Bootstrap(), saved)
		}
		return err
	})
	if err != nil {
		return err
	}
	if _, err := t.standby.awaitAll(ctx, mirrors.Copying); err != nil {
		return err
	}
	for _, s := range []*site{t.standby, t.active} {
		if err := errors.Join(s.Start(ctx), t.command(ctx, "verify", s), s.Stop(ctx)); err != nil {
			return err
		}
	}
	t.logf("ok: %s", summary)
	return nil
}

func (t *trial) checkGroup(ctx context.Context) error {
	records, err := mirrored.ReadCommitted(ctx, t.active.Bootstrap(), t.load.Events)
	for _, r := range records {
		if _, ok := t.group.received.Load(string(r.Value)); !ok {
			return fmt.Errorf("the group has not received offset %d of %s-%d", r.Offset, r.Topic, r.Partition)
		}
	}
	return err
}

// readCuts returns the records that the failbacks of both sites have saved.
func (t *trial) readCuts(ctx context.Context) (saved []*kgo.Record, err error) {
	seen := map[string]bool{} // the mirrors copy those topics too
	for _, s := range []*site{t.active, t.standby} {
		m, err := rig.Metadata(ctx, s.Bootstrap())
		if err != nil {
			return nil, err
		}
		for _, topic := range m.Topics {
			if !strings.Contains(*topic.Topic, ".cut-") || seen[*topic.Topic] {
				continue
			}
			records, err := mirrored.ReadCommitted(ctx, s.Bootstrap(), *topic.Topic)
			if err != nil {
				return nil, err
			}
			seen[*topic.Topic], saved = true, append(saved, records...)
		}
	}
	return saved, nil
}
