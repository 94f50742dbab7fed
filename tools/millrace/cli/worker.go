package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/client/admin"
	"millrace/tools/client/content"
	"millrace/tools/client/queues"
)

// workerRecords is how many records a worker holds at a time. Other workers cannot get them meanwhile.
const workerRecords = 500

// worker prints the records that a share group delivers to it, and acknowledges each after it has been written.
type worker struct {
	s      *session
	topic  string
	group  string
	ack    kgo.AckStatus // for a record that has been written
	format func([]byte, *kgo.Record) []byte
	// decoder is that of format.
	decoder *content.Decoder
	left    uint64 // records to print
	// ends has the offset that the group must reach in each partition that is not finished. It is nil with --follow.
	ends offsets

	client *kgo.Client
	buf    []byte

	mu     sync.Mutex // the client reports from another goroutine
	ackErr error      // why an acknowledgement has failed since the last call of flushAcks
}

// start gives the group a start offset in each partition in which it has none. The broker's default, which is the end of
// the log, would skip the records that wait for the first worker.
func (w *worker) start(settings queues.TopicSettings, from offsets, explicit bool) error {
	// The client would retry the broker's refusal without end.
	if source := settings.ViewOf; source != "" {
		return fmt.Errorf("a share group cannot read the view %s; read topic %s, and set the group's config share.filter", w.topic, source)
	}
	g, exists, err := w.s.manage.Group(w.s.ctx, w.group)
	if err != nil {
		return err
	}
	if exists && g.Type != admin.ShareGroup {
		return fmt.Errorf("group %s is a %s group; give --share another name", w.group, g.Type)
	}
	// The broker starts such a group at the oldest record. Any later start would delete jobs.
	if settings.KeepsRecordsFor(w.group) {
		if explicit {
			w.s.notef("Topic %s keeps its records for group %s, so --from has no effect.", w.topic, w.group)
		}
		return queues.EnsureGroup(w.s.ctx, w.s.client, w.topic, w.group)
	}
	var starts kadm.Offsets
	for p, offset := range from {
		if g.Lookup(w.topic, p).Committed == none {
			starts.AddOffset(w.topic, p, offset, -1)
		}
	}
	if explicit && g.HasOffsets(w.topic) {
		w.s.notef("Group %s continues at its start offsets. To move them, use `millrace group seek`.", w.group)
	}
	if len(starts) == 0 {
		return nil
	}
	if len(g.Members) > 0 {
		w.s.notef("Group %s has members, so its config share.auto.offset.reset decides where it starts in topic %s. By default, that is the end.",
			w.group, w.topic)
		return nil
	}
	err = w.s.manage.Retry(w.s.ctx, func() error { return admin.SetStartOffsets(w.s.ctx, w.s.client, w.group, starts) })
	if errors.Is(err, kerr.NonEmptyGroup) { // another worker was faster
		return nil
	}
	if err != nil {
		return fmt.Errorf("set the start offsets of group %s: %w", w.group, err)
	}
	return nil
}

// run prints until the group has finished, or until the count or an error.
func (w *worker) run() (err error) {
	if done, err := w.finished(w.s); done || err != nil {
		return err
	}
	// The strict limit also stops the client from fetching ahead. A record that is fetched and then released has used
	// up one of its deliveries.
	w.client, err = w.s.newClient(kgo.ShareGroup(w.group), kgo.ConsumeTopics(w.topic), kgo.ShareAckCallback(w.acknowledged),
		kgo.ShareMaxRecords(int32(min(w.left, workerRecords))), kgo.ShareMaxRecordsStrict(), kgo.FetchMaxBytes(fetchBytes), kgo.FetchMaxWait(idleInterval/2))
	if err != nil {
		return err
	}
	defer w.client.Close()
	for answered := time.Now(); ; {
		ctx, cancel := context.WithTimeout(w.s.ctx, idleInterval)
		fetches := w.client.PollFetches(ctx)
		cancel()
		if err := cmp.Or(w.print(fetches), w.s.ctx.Err()); err != nil {
			return err
		}
		if w.left > 0 && !w.mayBeFinished(fetches) {
			answered = time.Now()
			continue
		}
		brief, cancel := w.s.briefly()
		done, err := w.finished(brief)
		cancel()
		switch {
		case done:
			return nil
		case err == nil:
			answered = time.Now()
		case time.Since(answered) > w.s.timeout:
			return fmt.Errorf("the output is incomplete: %w", err)
		}
	}
}

// print writes the records of a poll, and then acknowledges them. It releases those that it has not written.
func (w *worker) print(fetches kgo.Fetches) (err error) {
	records := fetches.Records()
	records = records[:min(uint64(len(records)), w.left)]
	if len(records) > 0 {
		w.decoder.Fetched()
		w.buf = w.buf[:0]
		for _, r := range records {
			w.buf = w.format(w.buf, r)
		}
		if _, err = w.s.out.Write(w.buf); err != nil {
			err = fmt.Errorf("write the output: %w", err)
		} else {
			w.client.MarkAcks(w.ack, records...)
			w.left -= uint64(len(records))
		}
	}
	w.client.MarkAcks(kgo.AckRelease) // the next poll would accept them
	if ackErr := w.flushAcks(); ackErr != nil && err == nil {
		err = fmt.Errorf("some records were not acknowledged, so group %s may deliver them again: %v", w.group, ackErr)
		if w.left > 0 && w.s.ctx.Err() == nil { // as after a failover, or when the output was slower than the lock
			w.s.notef("%v", err)
			err = nil
		}
	}
	for _, failed := range fetches.Errors() {
		if err == nil {
			err = w.s.fetchError(w.group, w.topic, failed)
		}
	}
	return err
}

func (w *worker) acknowledged(_ *kgo.Client, results kgo.ShareAckResults) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ackErr = cmp.Or(w.ackErr, results.Error())
}

// flushAcks waits until the brokers have answered all acknowledgements, even after Ctrl-C.
func (w *worker) flushAcks() error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(w.s.ctx), w.s.timeout)
	defer cancel()
	err := w.client.FlushAcks(ctx)
	w.mu.Lock()
	defer w.mu.Unlock()
	err, w.ackErr = cmp.Or(w.ackErr, err), nil
	return err
}

// mayBeFinished reports whether a poll was empty or has reached the end of a partition.
func (w *worker) mayBeFinished(fetches kgo.Fetches) bool {
	for r := range fetches.RecordsAll() {
		if r.Offset+1 >= w.ends[r.Partition] {
			return true
		}
	}
	return fetches.NumRecords() == 0
}

// finished reports whether the worker should exit.
func (w *worker) finished(s *session) (bool, error) {
	if w.left == 0 || w.ends == nil {
		return w.left == 0, nil
	}
	g, err := s.group(w.group)
	if err != nil {
		return false, err
	}
	maps.DeleteFunc(w.ends, func(partition int32, end int64) bool {
		p := g.Lookup(w.topic, partition)
		return p.Lag == 0 || int64(p.Committed) >= end
	})
	if len(w.ends) == 0 {
		return true, nil
	}
	for _, waiting := range queues.FindWaitingDeadLetters(s.ctx, s.client, g) {
		if waiting.Topic == w.topic && waiting.Records == int64(g.TopicLag(w.topic)) {
			w.s.notef("Group %s has only records left that wait for their dead letters: %s", w.group, waiting.Reason)
			return true, nil
		}
	}
	return false, nil
}
