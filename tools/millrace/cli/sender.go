package cli

import (
	"bytes"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/net/wait"
)

// The records in flight are kept in a fixed number of blocks, which are reused.
const (
	blockCount   = 64
	blockRecords = 2048
	blockBytes   = 256 << 10
)

// sender produces records without allocating for each. It stops at the first record that fails. One goroutine calls send
// and close.
type sender struct {
	client *kgo.Client
	ctx    context.Context // ends when sending has failed
	fail   context.CancelCauseFunc

	free    chan *block
	current *block
	sent    int64

	// Written only by acknowledge, which franz-go never calls concurrently.
	result       sendResult
	acknowledged atomic.Int64 // result.records, for failIfStalled
}

type sendResult struct {
	records     int64 // acknowledged
	bytes       size  // of their keys and values
	firstFailed int64 // the lowest number of a record that failed, counted from 1; 0 if none did
}

// block holds consecutive records and their bytes until all of them are acknowledged.
type block struct {
	first   int64 // the number of records[0]
	records []kgo.Record
	used    int
	data    []byte
	pending atomic.Int32 // the records without an answer, plus one while the block is being filled
	promise func(*kgo.Record, error)
}

// newSender takes over client. Sending fails if records wait for that timeout and none is acknowledged.
func newSender(client *kgo.Client, timeout time.Duration) *sender {
	s := &sender{client: client, free: make(chan *block, blockCount)}
	s.ctx, s.fail = context.WithCancelCause(context.Background())
	for range blockCount {
		b := &block{}
		b.promise = func(r *kgo.Record, err error) { s.acknowledge(b, r, err) }
		s.free <- b
	}
	go s.failIfStalled(timeout)
	return s
}

// send copies a record's key and value, and queues the record. It blocks while all blocks are in flight.
func (s *sender) send(r *kgo.Record) error {
	if b := s.current; b == nil || b.used == blockRecords || len(b.data)+len(r.Key)+len(r.Value) > blockBytes && len(b.data) > 0 {
		if err := s.nextBlock(); err != nil {
			return err
		}
	}
	b := s.current
	queued := &b.records[b.used]
	b.used++
	*queued = *r
	queued.Key, queued.Value = b.keep(r.Key), b.keep(r.Value)
	b.pending.Add(1)
	s.sent++
	s.client.Produce(s.ctx, queued, b.promise)
	return nil
}

func (s *sender) nextBlock() error {
	if s.current != nil {
		s.release(s.current)
		s.current = nil
	}
	select {
	case <-s.ctx.Done():
		return context.Cause(s.ctx)
	case s.current = <-s.free:
	}
	b := s.current
	if b.records == nil {
		b.records, b.data = make([]kgo.Record, blockRecords), make([]byte, 0, blockBytes)
	}
	b.first, b.used, b.data = s.sent+1, 0, b.data[:0]
	b.pending.Store(1)
	return nil
}

// keep returns a copy of field. A null field stays null, and an empty one empty.
func (b *block) keep(field []byte) []byte {
	if field == nil || len(b.data)+len(field) > blockBytes {
		return bytes.Clone(field)
	}
	b.data = append(b.data, field...)
	return b.data[len(b.data)-len(field):]
}

func (s *sender) release(b *block) {
	if b.pending.Add(-1) == 0 {
		clear(b.records[:b.used]) // lets go of the fields that did not fit into data
		s.free <- b
	}
}

func (s *sender) acknowledge(b *block, r *kgo.Record, err error) {
	defer s.release(b)
	if err == nil {
		s.result.records++
		s.result.bytes += size(len(r.Key) + len(r.Value))
		s.acknowledged.Store(s.result.records)
		return
	}
	s.fail(err)
	for i := range b.records {
		number := b.first + int64(i)
		if s.result.firstFailed != 0 && number >= s.result.firstFailed {
			return
		}
		if &b.records[i] == r {
			s.result.firstFailed = number
		}
	}
}

// failIfStalled replaces franz-go's delivery time-out, which counts from a record's timestamp and never gives up on a
// request that was sent.
func (s *sender) failIfStalled(timeout time.Duration) {
	acknowledged, since := int64(0), time.Now()
	for time.Since(since) < timeout {
		if !wait.Sleep(s.ctx.Done(), retryInterval) {
			return
		}
		if n := s.acknowledged.Load(); n != acknowledged || s.client.BufferedProduceRecords() == 0 {
			acknowledged, since = n, time.Now()
		}
	}
	s.fail(&stalledError{fmt.Sprint("no acknowledgement for ", timeout), "check `millrace cluster status`, and whether the topic has reached its queue.max.bytes"})
}

// close waits until every record is acknowledged or has failed, and closes the client.
func (s *sender) close() (sendResult, error) {
	if s.current != nil {
		s.release(s.current)
	}
	_ = s.client.Flush(s.ctx) // it fails only with s.ctx, whose cause is returned below
	s.client.Close()          // fails the remaining records
	for range blockCount {
		<-s.free
	}
	err := context.Cause(s.ctx)
	s.fail(nil)
	if err != nil && s.result.firstFailed == 0 { // the acknowledgements came just after the time-out
		s.result.firstFailed = s.sent + 1
	}
	return s.result, err
}
