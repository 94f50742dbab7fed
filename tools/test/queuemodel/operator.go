package queuemodel

import (
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/feature/queue/waiting"
	"millrace/tools/client/admin"
	"millrace/tools/client/queues"
)

func (c settings) ofQueue() queues.Settings {
	s := queues.Settings{
		Partitions: int64(c.partitions), Replicas: 3, Attempts: int64(c.attempts), BackoffMs: c.backoffMs, MaxBackoffMs: maxBackoffMs,
		LockMs: c.lockMs, TTLMs: c.ttlMs, DeadLetterExpired: c.expiredLetters, Priorities: c.priorities, Ordered: c.ordered, MaxBytes: c.maxBytes,
	}
	if c.filter != "" {
		s.Filter = fmt.Sprintf("color = '%s'", c.filter)
	}
	return s
}

func (r *runner) letterTopic() string { return "dlq." + r.queue }

func (r *runner) create() {
	c := r.history.settings
	r.eventually(func() error {
		_, err := queues.Create(r.ctx, r.client, r.queue, c.ofQueue(), queues.CreateOptions{})
		return err
	})
	r.awaitConfigs()
	r.calm()
}

// awaitConfigs waits until all nodes have the same configs. The one that has confirmed a change has the new ones.
func (r *runner) awaitConfigs() {
	r.eventually(func() error {
		var all []string
		for _, node := range r.client.SeedBrokers() {
			req := &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{
				{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: r.queue}, {ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: r.queue},
			}}
			resp, err := req.RequestWith(r.ctx, node)
			if err != nil {
				return err
			}
			var own []string
			for _, resource := range resp.Resources {
				if err := kerr.ErrorForCode(resource.ErrorCode); err != nil {
					return err
				}
				for _, c := range resource.Configs {
					if c.Value != nil {
						own = append(own, c.Name+"="+*c.Value)
					}
				}
			}
			all = append(all, fmt.Sprint(own))
		}
		if len(slices.Compact(all)) > 1 {
			return errors.New("the nodes have different configs")
		}
		return nil
	})
}

func (r *runner) alter(next settings) {
	// Changing from priorities to order, or back, takes two requests.
	if c := r.model.current(); r.failure == nil && (c.ordered && next.priorities || c.priorities && next.ordered) {
		c.ordered, c.priorities = false, false
		r.alter(c)
	}
	// Turning priorities on ends locks as a failover does, at the next use of each partition.
	r.disturbed = r.disturbed || next.priorities && !r.model.current().priorities
	r.observe(now(), func(m *model, _ span) error { m.altering(next); return nil })
	r.eventually(func() error {
		_, err := queues.Alter(r.ctx, r.client, r.queue, func(s *queues.Settings) error { *s = next.ofQueue(); return nil }, queues.AlterOptions{})
		return err
	})
	r.awaitConfigs()
	r.observe(now(), func(m *model, _ span) error { m.altered(); return nil })
	r.tally["operations: alter"]++
}

// cancel picks one of the messages that were sent with a delay.
func (r *runner) cancel(n int) {
	jobs := slices.DeleteFunc(slices.Clone(r.model.jobs), func(j *job) bool { return j.delayMs == 0 || j.sentAt < 0 })
	for _, j := range pick(jobs, n) {
		r.cancelAt(j.id, j.partition, j.sentAt)
	}
}

func (r *runner) cancelAt(id int, partition int32, offset int64) {
	began, res := r.start(), unknown
	answers, err := queues.CancelOffsets(r.ctx, r.client, r.queue, partition, offset)
	r.trouble(began, err)
	switch {
	case err == nil && answers[0].State == waiting.Cancelled:
		res = done
	case err == nil:
		res = refused
	}
	r.note("  cancel #%d: %v", id, answers)
	r.tally["operations: cancel, "+res.String()]++
	r.observe(began, func(m *model, _ span) error {
		if res == refused && m.disturbed { // the client may have repeated a request that had worked
			_ = m.cancelled(id, unknown)
		}
		return m.cancelled(id, res)
	})
}

func (r *runner) purge() {
	began := r.start()
	r.eventually(func() error {
		_, err := queues.Purge(r.ctx, r.client, r.queue)
		return err
	})
	r.observe(began, func(m *model, _ span) error { m.purged(); return nil })
	r.tally["operations: purge"]++
}

func (r *runner) trim() {
	began := r.start()
	var all kadm.Offsets
	for _, p := range r.partitions() {
		all.AddOffset(r.queue, p, -1, -1)
	}
	r.eventually(func() error {
		answers, err := kadm.NewClient(r.client).DeleteRecords(r.ctx, all)
		return errors.Join(err, answers.Error())
	})
	r.observe(began, func(m *model, _ span) error { m.trimmed(); return nil })
	r.tally["operations: DeleteRecords"]++
}

// count checks the displayed numbers. Each answer must be possible, and one must come in which no timer is late.
func (r *runner) count() (total int64) {
	r.eventually(func() error {
		began := r.start()
		jobs, err := queues.Counts(r.ctx, r.client, r.queue, r.queue)
		if err != nil || !jobs.Exact() {
			return errors.Join(errors.New("there are no exact counts"), err)
		}
		check := func(m *model, at span, settled bool) (err error) {
			for p, c := range jobs.Partitions {
				shown := figures{ready: c.Ready, locked: c.Locked, retrying: c.Retrying, dead: c.DeadLettering, delayed: c.Delayed}
				err = errors.Join(err, m.checkFigures(int32(p), shown, at, settled))
			}
			return err
		}
		total = jobs.Lag() + jobs.Delayed
		r.note("  ready %d, locked %d, retrying %d, dead-lettering %d, delayed %d", jobs.Ready, jobs.Locked, jobs.Retrying, jobs.DeadLettering, jobs.Delayed)
		at := r.observe(began, func(m *model, at span) error {
			if m.disturbed { // a new leader's high watermark may be behind
				return nil
			}
			return check(m, at, false)
		})
		return check(r.model, at, true)
	})
	r.eventually(func() error {
		began := now()
		groups, err := admin.DescribeGroups(r.ctx, r.client, r.queue)
		if err != nil || groups[r.queue] == nil {
			return errors.Join(errors.New("the group cannot be described"), err)
		}
		lag := int64(groups[r.queue].Lag)
		least, most := r.model.count(lagging, span{began, r.present().to}, true, r.partitions()...)
		if lag < least || lag > most {
			return fmt.Errorf("the lag is %d instead of %d to %d", lag, least, most)
		}
		r.tally[map[bool]string{true: "checks: counts, where the model knows the lag exactly", false: "checks: counts, with a range"}[least == most]]++
		return nil
	})
	return total
}

// letter is a listed dead letter.
type letter struct {
	sighting
	place queues.Place
}

// listLetters waits for the dead letters that must come, and checks their number.
func (r *runner) listLetters() (letters []letter) {
	r.eventually(func() error {
		began := r.start()
		var seen []sighting
		letters = nil
		for q := (queues.DeadLetterQuery{Topic: r.letterTopic()}); ; {
			page, err := queues.DeadLetters(r.ctx, r.client, q)
			if err != nil {
				return err
			}
			for _, d := range page.Letters {
				if d.From == nil {
					r.fail(fmt.Errorf("the dead letter at offset %d names no source", d.Offset))
					return nil
				}
				s := sighting{partition: d.From.Partition, offset: d.From.Offset, attempts: d.Attempts, reason: d.Reason}
				if d.Value != nil {
					s.id = r.identify(d.Record)
				}
				seen, letters = append(seen, s), append(letters, letter{s, queues.Place{Partition: d.Partition, Offset: d.Offset}})
			}
			if q.Cursor = page.Next; q.Cursor == "" {
				break
			}
		}
		r.note("  dead letters %v", seen)
		at := r.observe(began, func(m *model, _ span) error { return m.listed(seen) })
		if j := r.model.owedLetter(at); j != nil {
			return fmt.Errorf("there is no dead letter, but %v", j)
		}
		n, err := queues.CountDeadLetters(r.ctx, r.client, r.letterTopic())
		if err == nil && (n.Letters != int64(len(letters)) || !n.Exact) {
			return fmt.Errorf("%d dead letters are listed, but their count is %+v", len(letters), n)
		}
		return err
	})
	r.tally["checks: dead letters"]++
	return letters
}

// redrive sends back one dead letter by name, or all. It does nothing if the queue may be full, where it would wait. It leaves
// out the occurrences of schedules, which the model could not tell apart afterwards.
func (r *runner) redrive(n int) {
	all := r.listLetters()
	letters := pick(slices.DeleteFunc(slices.Clone(all), func(l letter) bool { return l.id == 0 || r.producer.payloads[l.id].everyMs > 0 }), n)
	letters = slices.DeleteFunc(letters, r.keepsFiltered)
	var bytes int64
	for _, l := range letters {
		bytes += int64(r.producer.payloads[l.id].size) + recordOverhead
	}
	at := r.present()
	mayFill := r.model.current().maxBytes > 0 && slices.ContainsFunc(r.model.jobs, func(j *job) bool { return j.kind == schedule && j.may(delayed) })
	if len(letters) == 0 || r.producer.inTransaction || mayFill ||
		slices.ContainsFunc(letters, func(l letter) bool { return !r.model.hasRoom(l.partition, bytes, at) }) {
		return
	}
	req := queues.RedriveRequest{Topic: r.letterTopic(), Timeout: r.round.patience}
	left, tried := letters, false
	if n == 0 && len(letters) == len(all) {
		req.Count = int64(len(all)) // further ones may have come
		report, err := queues.Redrive(r.ctx, r.newClient, req)
		if tried = err != nil; !tried {
			left = nil
		}
		if err == nil && report.Sent != req.Count {
			r.fail(fmt.Errorf("%d dead letters were sent back instead of %d", report.Sent, req.Count))
		}
	}
	for _, l := range left {
		req.Count, req.Letters = 0, []queues.Place{l.place}
		r.eventually(func() error {
			_, err := queues.Redrive(r.ctx, r.newClient, req)
			if _, gone := errors.AsType[queues.NoDeadLetter](err); gone && tried {
				return nil
			}
			tried = tried || err != nil
			return err
		})
	}
	r.awaitMarkers()
	for _, l := range letters {
		r.note("  sent back %v", l.sighting)
		r.observe(at.from, func(m *model, at span) error { return m.sentBack(at, l.sighting) })
		r.tally["operations: redrive"]++
	}
}

// keepsFiltered reports whether the filter excludes a dead letter, and then checks that a redrive refuses it.
func (r *runner) keepsFiltered(l letter) bool {
	if !r.model.current().excludes(r.producer.payloads[l.id]) {
		return false
	}
	req := queues.RedriveRequest{Topic: r.letterTopic(), Timeout: r.round.patience, Letters: []queues.Place{l.place}}
	if _, err := queues.Redrive(r.ctx, r.newClient, req); err == nil {
		r.fail(fmt.Errorf("the dead letter of %v was sent back, although the filter excludes it", l.sighting))
	}
	r.tally["operations: redrive, refused"]++
	return true
}
