package deadletter

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"millrace/broker/api/share/outcome"
	"millrace/broker/api/share/window"
	"millrace/broker/base/config"
	"millrace/net/fair"
	"millrace/net/wait"
	"millrace/replication"
)

// The backoff between the attempts doubles within these bounds.
var backoff = wait.Backoff{First: 10 * time.Millisecond, Max: 2 * time.Second}

// refusedRetryInterval is how long a refused dead letter waits if no config changes. Each attempt may compress megabytes.
const refusedRetryInterval = 5 * time.Minute

// Report is called after each attempt, with the records that are now finished. obstacle says why others have to wait, or is
// nil; its message names no topic. Report returns further records that need dead letters, and must not retain finished.
type Report = func(finished []outcome.Range, obstacle error) (further []window.Stored)

// Reasons returns a worker's reason for the failure of the record at offset, or "".
type Reasons = func(offset int64) string

// Write returns nil when it has reported each record in ranges, and each that report has added, as finished. It fails only
// if ctx ends first. It uses user's share of the memory.
func (w *Writer) Write(ctx context.Context, user fair.User, group string, source *replication.Partition, ranges []window.Stored,
	reasons Reasons, report Report,
) error {
	j := &job{Writer: w, user: user, group: group, source: source, reasons: reasons}
	j.add(ranges)
	for failures := 0; len(j.ranges) > 0 || len(j.refused.ranges) > 0; {
		j.retryRefused()
		j.ranges = j.dropPurged(j.ranges)
		err := j.attempt(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			w.Retries.Add(1)
			j.ranges = j.dropDeleted(j.ranges)
		}
		j.refused.ranges = j.dropDeleted(j.refused.ranges)
		obstacle := err
		if err == nil && len(j.refused.ranges) > 0 {
			obstacle = j.refused.cause
		}
		j.add(report(j.finished, obstacle))
		j.finished = j.finished[:0]
		if obstacle == nil || err == nil && len(j.ranges) > 0 {
			failures = 0
			continue
		}
		wait.Sleep(ctx.Done(), backoff.Delay(failures))
		failures++
	}
	return nil
}

// job is one call of Write.
type job struct {
	*Writer
	user    fair.User
	group   string
	source  *replication.Partition
	reasons Reasons

	ranges   []window.Stored // the records that have no dead letter yet, sorted
	refused  refused
	finished []outcome.Range // not reported yet
	// singly is the number of records that are written in a batch each. After the topic has refused a batch, this finds
	// the records that caused the refusal.
	singly int64
}

// refused holds the records whose dead letters the topic has refused. They do not hold up the others.
type refused struct {
	ranges []window.Stored
	cause  error
	// The time and the configs of the first refusal.
	at    time.Time
	under configs
}

// configs decide whether a dead letter is refused.
type configs struct {
	group config.ShareGroup
	topic *config.Topic // nil if the topic does not exist
}

func (j *job) configs() configs {
	im := j.opts.Image()
	c := configs{group: im.GroupConfig(j.group).Share}
	if t := im.Topic(c.group.DeadLetterTopic); t != nil {
		c.topic = t.Config
	}
	return c
}

func (j *job) add(ranges []window.Stored) {
	if len(ranges) > 0 {
		j.ranges = append(j.ranges, ranges...)
		slices.SortFunc(j.ranges, func(a, b window.Stored) int { return cmp.Compare(a.First, b.First) })
	}
}

// retryRefused queues the refused records again after a config change, or after refusedRetryInterval.
func (j *job) retryRefused() {
	if r := &j.refused; len(r.ranges) > 0 && (r.under != j.configs() || time.Since(r.at) > refusedRetryInterval) {
		j.add(r.ranges)
		r.ranges = nil
	}
}

// attempt writes one batch, or finishes or sets aside the records that can have no dead letter.
func (j *job) attempt(ctx context.Context) error {
	if len(j.ranges) == 0 {
		return nil
	}
	under := j.configs()
	if err := j.checkContentIsKept(); err != nil {
		return err
	}
	if !j.hasOtherTopic() {
		return j.giveUp(ctx)
	}
	t, err := j.topic()
	if err != nil {
		return err
	}
	records, err := j.writeBatch(ctx, t)
	switch {
	case err == nil:
		j.advance(records)
	case !errors.Is(err, errRefused):
		return err
	case records > 1:
		j.singly = records
	default:
		j.setAside(err, under)
	}
	return nil
}

// checkContentIsKept fails if the source deletes the records that the group has finished, and no dead letter would have their content.
func (j *job) checkContentIsKept() error {
	im := j.opts.Image()
	source, cfg := im.TopicByID(j.source.TopicID), &im.GroupConfig(j.group).Share
	switch {
	case !source.KeepsFor(j.group):
	case !j.hasOtherTopic():
		return errors.New("the group has no dead-letter topic, and its topic would delete the records; set errors.deadletterqueue.topic.name")
	case !cfg.DeadLetterCopyRecord:
		return errors.New("the dead letters would lack the content of the records; set errors.deadletterqueue.copy.record.enable=true")
	case !cfg.DeadLetterCopyHeaders && source.Name == j.group:
		return errors.New("the dead letters would lack the headers of the jobs; set errors.deadletterqueue.copy.headers.enable=true")
	}
	return nil
}

// hasOtherTopic reports whether the group has a dead-letter topic other than the source.
func (j *job) hasOtherTopic() bool {
	name := j.opts.Image().GroupConfig(j.group).Share.DeadLetterTopic
	return name != "" && name != j.source.Topic
}

// giveUp finishes the records without dead letters, unless this broker has missed a change of the group's configs.
func (j *job) giveUp(ctx context.Context) error {
	err := cmp.Or(j.awaitCurrent(ctx), j.checkContentIsKept())
	if err != nil || j.hasOtherTopic() {
		return err
	}
	loop := j.opts.Image().GroupConfig(j.group).Share.DeadLetterTopic != ""
	for _, r := range j.ranges {
		ended := outcome.Range{First: r.First, Last: r.Last, Outcome: r.Cause.Outcome()}
		if loop {
			ended.Outcome = outcome.Loop
		}
		j.finished = append(j.finished, ended)
	}
	j.ranges = nil
	return nil
}

// setAside moves the first record to the refused ones.
func (j *job) setAside(cause error, under configs) {
	r, first := &j.refused, j.ranges[0]
	if len(r.ranges) == 0 {
		r.cause, r.at, r.under = cause, time.Now(), under
	}
	first.Last = first.First
	r.ranges = append(r.ranges, first)
	j.Retries.Add(1)
	j.advance(1)
}

// advance removes the first n records from the job.
func (j *job) advance(n int64) {
	j.singly = max(j.singly-n, 0)
	for left := n; left > 0; {
		r := &j.ranges[0]
		step := min(left, r.Last-r.First+1)
		if r.First, left = r.First+step, left-step; r.First > r.Last {
			j.ranges = j.ranges[1:]
		}
	}
}

// dropDeleted finishes the records that the source no longer has, because waiting cannot save them. It returns the others.
func (j *job) dropDeleted(ranges []window.Stored) []window.Stored {
	if len(ranges) == 0 {
		return nil
	}
	logStart := j.source.LogStartOffset() // read before the purge offset, so that a purge is not reported as a deletion
	return j.dropBelow(j.dropPurged(ranges), logStart, outcome.Deleted)
}

// dropPurged is dropDeleted for purged records, which get no dead letters at all.
func (j *job) dropPurged(ranges []window.Stored) []window.Stored {
	return j.dropBelow(ranges, j.source.PurgedBelow(), outcome.Purged)
}

func (j *job) dropBelow(ranges []window.Stored, offset int64, why outcome.Outcome) []window.Stored {
	left := ranges[:0]
	for _, r := range ranges {
		if r.First < offset {
			j.finished = append(j.finished, outcome.Range{First: r.First, Last: min(r.Last, offset-1), Outcome: why})
			r.First = offset
		}
		if r.First <= r.Last {
			left = append(left, r)
		}
	}
	return left
}
