package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/broker/feature/mirror/mirrors"
	"millrace/broker/feature/tier/store/storetest"
	"millrace/broker/feature/tier/tierconfig"
	"millrace/broker/feature/tier/tiers"
	"millrace/broker/meta"
	"millrace/tools/test/rig"
)

// finishStore starts the stopped nodes, whose caches are then empty. It reads the tiered topics and the backups, and deletes both.
func (t *trial) finishStore(ctx context.Context) error {
	// Disks that were mounted again may have new device numbers. If all brokers' have, they only read the store for 70 s after a start.
	t.cluster.patience += 70 * time.Second
	ctx, cancel := context.WithTimeout(ctx, 3*t.cluster.patience)
	defer cancel()
	c, w := t.cluster, t.tiered
	if err := errors.Join(forEach(c.nodes, (*node).start), c.awaitInSync(ctx)); err != nil {
		return err
	}
	remote, err := w.readAll(ctx)
	if err == nil && remote == 0 {
		err = errors.New("no record has left the logs")
	}
	if err != nil {
		return fmt.Errorf("read the tiered topics: %w", err)
	}
	t.timeline.Printf("every offset has been read once, %d of them from the store", remote)
	if c.store.plan.backups {
		if err := w.verifyAndDeleteBackups(ctx); err != nil {
			return fmt.Errorf("backups: %w", err)
		}
	}
	// The deletion of the topics would remove the orphans too.
	if err := c.eventually(ctx, w.checkNoOrphans); err != nil {
		return err
	}
	t.timeline.Print("the store has no orphans")
	if err := c.eventually(ctx, t.deleteTopics); err != nil {
		return fmt.Errorf("delete the topics: %w", err)
	}
	if err := c.eventually(ctx, w.checkEmpty); err != nil {
		return err
	}
	t.timeline.Print("the topics are deleted, and the store is empty")
	return forEach(c.nodes, (*node).checkLog)
}

func (w *tieredReader) status(ctx context.Context) (s tiers.Status, _ error) {
	return tiers.StatusCall.Ask(ctx, w.firstBroker(), "", tiers.Query{})
}

// command repeats a command until it succeeds.
func (w *tieredReader) command(ctx context.Context, command tiers.Command) (o tiers.Outcome, _ error) {
	err := w.cluster.eventually(ctx, func(ctx context.Context) (err error) {
		o, err = tiers.CommandCall.Ask(ctx, w.firstBroker(), "", command)
		return err
	})
	return o, err
}

// verifyAndDeleteBackups ends the continuous backups and their expiry first.
func (w *tieredReader) verifyAndDeleteBackups(ctx context.Context) error {
	var s tiers.Status
	err := w.cluster.eventually(ctx, func(ctx context.Context) (err error) {
		_, err = kadm.NewClient(w.client).AlterBrokerConfigs(ctx, []kadm.AlterConfig{
			{Name: tierconfig.BackupIntervalMs, Value: new("-1")}, {Name: "backup.retention.ms", Value: new("86400000")},
		})
		if err == nil {
			s, err = w.status(ctx)
		}
		if err == nil && (s.IntervalMs > 0 || s.Pending != nil || len(s.Backups) == 0) {
			err = fmt.Errorf("the interval is %d ms, %d backups are complete, and %+v is pending", s.IntervalMs, len(s.Backups), s.Pending)
		}
		return err
	})
	if err != nil {
		return err
	}
	for _, b := range s.Backups {
		for next := new(tiers.Cursor); next != nil; {
			o, err := w.command(ctx, tiers.Command{Verb: tiers.Verify, Selection: tiers.Selection{Number: b.Number}, Deep: true, Cursor: *next})
			if err == nil && len(o.Problems) > 0 {
				err = fmt.Errorf("%w: %s", rig.ErrAnomaly, strings.Join(o.Problems, "\n"))
			}
			if err != nil {
				return fmt.Errorf("verify backup %d: %w", b.Number, err)
			}
			next = o.Next
		}
	}
	w.cluster.timeline.Printf("%d backups are intact; the newest has the number %d", len(s.Backups), s.Backups[len(s.Backups)-1].Number)
	_, err = w.command(ctx, tiers.Command{Verb: tiers.Delete})
	return err
}

// objects returns the names below topics/, and the number of log objects that the metadata counts.
func (w *tieredReader) objects(ctx context.Context) (names []string, counted int64, _ error) {
	s, err := w.status(ctx)
	if err != nil {
		return nil, 0, err
	}
	names, err = storetest.Names(ctx, w.cluster.store.Direct, s.Directory+"/topics/")
	return names, s.Objects, err
}

func (w *tieredReader) checkNoOrphans(ctx context.Context) error {
	names, counted, err := w.objects(ctx)
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.Contains(name, ".log.") })
	if err == nil && int64(len(names)) != counted {
		err = fmt.Errorf("the partitions have %d log objects, but the store has %d:\n%s", counted, len(names), strings.Join(names, "\n"))
	}
	return err
}

func (w *tieredReader) checkEmpty(ctx context.Context) error {
	names, _, err := w.objects(ctx)
	if err == nil && len(names) > 0 {
		err = fmt.Errorf("the topics are deleted, but the store still has %d objects:\n%s", len(names), strings.Join(names, "\n"))
	}
	return err
}

// deleteTopics succeeds when it finds no topic any more.
func (t *trial) deleteTopics(ctx context.Context) error {
	admin := kadm.NewClient(t.tiered.client)
	topics, err := admin.ListTopics(ctx)
	delete(topics, meta.Schemas) // the registry's topic cannot be deleted, and is not tiered
	if err != nil || len(topics) == 0 {
		return err
	}
	if slices.Contains(t.schedule.workloads, mirrorTarget) {
		command := mirrors.Command{Verb: mirrors.Delete, DeleteTopics: true}
		_, _ = mirrors.CommandCall.Ask(ctx, t.tiered.firstBroker(), mirrorTarget, command) // it may be gone already
	}
	deleted, err := admin.DeleteTopics(ctx, topics.Names()...)
	return errors.Join(fmt.Errorf("%v still exist", topics.Names()), err, deleted.Error())
}
