package diskfull

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/tools/test/rig"
)

// way is a named variant of a step in a round.
type way struct {
	name string
	do   func(*rounds, context.Context) error
}

// freeing lists the ways to free space. For the last one, the ballast file fills the disk.
var freeing = []way{
	{"retention", (*rounds).freeByRetention},
	{"deletion of the topic", (*rounds).freeByDeletion},
	{"DeleteRecords", (*rounds).freeByDeleteRecords},
	{"removal of the other file", func(r *rounds, _ context.Context) error { return r.ballast.remove() }},
}

// restarting lists the ways to restart the broker on the full disk. Its length is coprime with that of freeing, so
// len(freeing)*len(restarting) rounds cover every combination.
var restarting = []way{
	{"no restart", func(*rounds, context.Context) error { return nil }},
	{"kill -9", (*rounds).kill},
	{"clean restart", (*rounds).stop},
	{"kill -9 twice", func(r *rounds, ctx context.Context) error {
		if err := r.kill(ctx); err != nil {
			return err
		}
		return r.kill(ctx)
	}},
	{"clean restart, then kill -9", func(r *rounds, ctx context.Context) error {
		if err := r.stop(ctx); err != nil {
			return err
		}
		return r.kill(ctx)
	}},
}

func (r *rounds) kill(ctx context.Context) error {
	if err := r.broker.Kill(); err != nil {
		return err
	}
	return r.serveAgain(ctx)
}

func (r *rounds) stop(ctx context.Context) error {
	if err := r.broker.Stop(ctx); err != nil {
		return err
	}
	return r.serveAgain(ctx)
}

// serveAgain starts the broker on the full disk.
func (r *rounds) serveAgain(ctx context.Context) error {
	r.filler.close()
	took, err := r.broker.StartServing(ctx, keptTopic, keptPartitions)
	if err != nil {
		return fmt.Errorf("start on the full disk: %w", err)
	}
	r.restarts = append(r.restarts, took)
	return nil
}

// freeByRetention lowers retention.bytes, or retention.ms for single-segment partitions, because size-based retention
// keeps the last segment.
func (r *rounds) freeByRetention(ctx context.Context) error {
	limit := kadm.AlterConfig{Name: "retention.bytes", Value: kadm.StringPtr("1048576")}
	if r.oneSegment {
		limit = kadm.AlterConfig{Name: "retention.ms", Value: kadm.StringPtr("1000")}
		// All partitions must have expired by the first retention check. If one is deleted before another, the check for
		// writability appends to the other one, which then rightly keeps its segment.
		if err := rig.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
	return rig.WithAdmin(r.o.Listen, func(adm *kadm.Client) error {
		res, err := adm.AlterTopicConfigs(ctx, []kadm.AlterConfig{limit}, r.filler.topic)
		if err == nil && len(res) > 0 {
			err = res[0].Err
		}
		return wrap("shorten the retention", err)
	})
}

// freeAfterRetentionFails checks that retention reports its failure and keeps the records, and then deletes the topic.
func (r *rounds) freeAfterRetentionFails(ctx context.Context) error {
	if err := r.freeByRetention(ctx); err != nil {
		return err
	}
	report := regexp.MustCompile(`failed to apply retention.*` + r.filler.topic + ` .*no space`)
	err := rig.Retry(ctx, 100*time.Millisecond, func() error {
		if log, err := os.ReadFile(r.broker.Log); err != nil || report.Match(log) {
			return err
		}
		return errors.New("the broker does not report that retention has failed")
	})
	return errors.Join(err, r.filler.check(ctx, r.found), r.freeByDeletion(ctx))
}

func (r *rounds) freeByDeletion(ctx context.Context) error {
	defer func() { r.filler.close(); r.filler = nil }()
	return deleteTopic(ctx, r.o.Listen, r.filler.topic)
}

func (r *rounds) freeByDeleteRecords(ctx context.Context) error {
	return rig.WithAdmin(r.o.Listen, func(adm *kadm.Client) error {
		var offsets kadm.Offsets
		for p := range r.filler.partitions {
			offsets.AddOffset(r.filler.topic, p, -1, -1)
		}
		res, err := adm.DeleteRecords(ctx, offsets)
		return wrap("delete records", errors.Join(err, res.Error()))
	})
}

func deleteTopic(ctx context.Context, addr, topic string) error {
	return rig.WithAdmin(addr, func(adm *kadm.Client) error {
		res, err := adm.DeleteTopics(ctx, topic)
		return wrap("delete topic "+topic, errors.Join(err, res.Error()))
	})
}

func wrap(what string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", what, err)
}
