package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/segment/batch"
)

const (
	// The size of a response starts small, because a page is small and the caller's quota pays for the rest. It doubles
	// with each round.
	firstFetchBytes   = 128 << 10
	maxFetchBytes     = 1 << 20
	minPartitionBytes = 16 << 10
	fetchWait         = 500 * time.Millisecond
	// metadataInterval is how often a Reader looks for new partitions.
	metadataInterval = 5 * time.Second
)

// fetcher keeps at most one Fetch in flight to each leader, and hands out the records of the responses one by one.
type fetcher struct {
	client *kgo.Client
	ctx    context.Context // of the requests, which outlive a page
	cancel func()

	topic         Topic
	lookedUp      time.Time // zero after an error that a new leader would explain
	readCommitted bool
	follow        bool // read beyond ends
	randomStart   bool // Query.RandomStart, until the first batch is taken
	placeholders  bool // Query.Placeholders
	cursor        Cursor
	ends          Offsets
	deleted       int64

	fetchBytes int32
	responses  chan response
	inFlight   map[int32]bool // partitions
	busy       map[int32]bool // leaders
	fetched    []*partitionData
	receivedAt time.Time // of the last response
	decoder    decoder
	unreadable []unreadableRange // come before the fetched batches of their partitions
}

type response struct {
	leader     int32
	partitions []int32
	*kmsg.FetchResponse
	err error
}

func newFetcher(client *kgo.Client, t Topic, cursor Cursor, r Range) *fetcher {
	f := &fetcher{
		client: client, topic: t, lookedUp: time.Now(), readCommitted: r.ReadCommitted, cursor: cursor, ends: maps.Clone(r.Ends),
		fetchBytes: firstFetchBytes, responses: make(chan response), inFlight: map[int32]bool{}, busy: map[int32]bool{},
	}
	f.ctx, f.cancel = context.WithCancel(context.Background())
	for p, start := range r.Starts {
		f.skipDeleted(p, start)
	}
	return f
}

func (f *fetcher) close() {
	f.cancel()
	f.decoder.close()
}

func (f *fetcher) skipDeleted(partition int32, start int64) {
	if next := f.cursor.Next[partition]; next < start {
		f.deleted += start - next
		f.cursor.Next[partition] = start
	}
}

// behind reports whether a partition is unread up to the end that it had at Open.
func (f *fetcher) behind() bool {
	for p, end := range f.ends {
		if f.cursor.Next[p] < end {
			return true
		}
	}
	return false
}

func (f *fetcher) stopUnlessDone(stop Stop) Stop {
	if f.behind() {
		return stop
	}
	return End
}

// next returns the next record that has been fetched, or nil. The record is valid until the next call.
func (f *fetcher) next(ctx context.Context) (*kgo.Record, error) {
	for {
		if record := f.nextPlaceholder(); record != nil {
			return record, nil
		}
		if d := &f.decoder; d.open() {
			p, b := d.record.Partition, d.batch
			record, err := d.next(f.cursor.Next[p], f.placeholders)
			switch {
			case err != nil:
				if err := f.failBatch(p, b, err); err != nil {
					return nil, err
				}
				continue
			case record != nil:
				f.cursor.Next[p] = record.Offset + 1
				return record, nil
			}
			f.cursor.Next[p] = max(f.cursor.Next[p], d.nextOffset)
		}
		f.fetched = slices.DeleteFunc(f.fetched, func(p *partitionData) bool { return p.first == nil || !f.wants(p.partition) })
		if len(f.fetched) == 0 {
			return nil, nil
		}
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		chosen := f.choosePartition()
		p := chosen.partition
		if b, visible := chosen.take(); !visible {
			f.cursor.Next[p] = max(f.cursor.Next[p], b.NextOffset())
		} else if err := f.decoder.start(ctx, f.topic.Name, p, b); err != nil {
			if err := f.failBatch(p, b, err); err != nil {
				return nil, err
			}
		}
	}
}

// failBatch handles an error of the decoder. It returns nil if placeholders stand for the rest of the batch.
func (f *fetcher) failBatch(partition int32, b batch.Batch, err error) error {
	if !f.placeholders || !errors.Is(err, ErrUnreadable) {
		f.fetched = nil
		return err
	}
	end := b.NextOffset()
	if b.ValidCRC() {
		f.cursor.Next[partition] = max(f.cursor.Next[partition], b.BaseOffset())
	} else { // its offsets may be wrong, so only the next batch tells where it ends
		end = f.cursor.Next[partition] + 1
		if i := slices.IndexFunc(f.fetched, func(p *partitionData) bool { return p.partition == partition && p.first != nil }); i >= 0 {
			end = f.fetched[i].first.BaseOffset()
		}
	}
	f.skipUnreadable(partition, end, b.MaxTimestamp(), err)
	return nil
}

// choosePartition returns the fetched partition whose batch comes next.
func (f *fetcher) choosePartition() *partitionData {
	if f.randomStart {
		f.randomStart = false
		return f.fetched[rand.IntN(len(f.fetched))]
	}
	return slices.MinFunc(f.fetched, func(a, b *partitionData) int { return cmp.Compare(a.first.BaseTimestamp(), b.first.BaseTimestamp()) })
}

// unread moves the cursor back to the last result of next, which is then fetched again.
func (f *fetcher) unread(record *kgo.Record) {
	f.cursor.Next[record.Partition] = record.Offset
	f.decoder.close()
	f.fetched = nil
}

func (f *fetcher) wants(partition int32) bool {
	return f.follow || f.cursor.Next[partition] < f.ends[partition]
}

// fetch waits for responses. It must be called only after next has returned nil.
func (f *fetcher) fetch(ctx context.Context) error {
	if time.Since(f.lookedUp) > metadataInterval {
		if err := f.lookUp(ctx); err != nil {
			return err
		}
	}
	f.send()
	if len(f.busy) == 0 { // no partition has a leader
		return Pause(ctx)
	}
	// The nearest leader would fill every page if the others were not awaited.
	var deadline <-chan time.Time
	for {
		select {
		case r := <-f.responses:
			if err := f.receive(ctx, r); err != nil || !f.expectsRecords() {
				return err
			}
			if deadline == nil {
				deadline = time.After(fetchWait)
			}
		case <-deadline:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// expectsRecords reports whether a request is in flight for a partition that is known to have unread records.
func (f *fetcher) expectsRecords() bool {
	for p := range f.inFlight {
		if f.cursor.Next[p] < f.ends[p] {
			return true
		}
	}
	return false
}

func (f *fetcher) lookUp(ctx context.Context) error {
	t, err := LookUp(ctx, f.client, f.topic.Name, 0)
	switch {
	case IsTemporary(err) && !errors.Is(err, kerr.UnknownTopicOrPartition):
		return nil // the next round tries again
	case err != nil:
		return err
	case t.ID != f.topic.ID:
		return fmt.Errorf("topic %s was deleted: %w", t.Name, kerr.UnknownTopicID)
	case len(t.Leaders) < len(f.topic.Leaders):
		return nil // from a broker that lags
	}
	for p := len(f.topic.Leaders); f.cursor.all && p < len(t.Leaders); p++ {
		f.cursor.Next[int32(p)] = 0
	}
	f.topic, f.lookedUp = t, time.Now()
	return nil
}

// send starts a request to each leader that has none in flight.
func (f *fetcher) send() {
	byLeader := map[int32][]int32{}
	for p := range f.cursor.Next {
		switch leader := f.topic.Leaders[p]; {
		case !f.wants(p) || f.inFlight[p] || f.busy[leader]:
		case leader < 0:
			f.lookedUp = time.Time{}
		default:
			byLeader[leader] = append(byLeader[leader], p)
		}
	}
	for leader, partitions := range byLeader {
		// A leader fills its response in the order of the request, so a fixed order would starve the last partitions.
		rand.Shuffle(len(partitions), func(i, j int) { partitions[i], partitions[j] = partitions[j], partitions[i] })
		req := f.request(partitions)
		f.busy[leader] = true
		for _, p := range partitions {
			f.inFlight[p] = true
		}
		go func() {
			resp, err := req.RequestWith(f.ctx, f.client.Broker(int(leader)))
			select {
			case f.responses <- response{leader, partitions, resp, err}:
			case <-f.ctx.Done():
			}
		}()
	}
	f.fetchBytes = min(2*f.fetchBytes, maxFetchBytes)
}

func (f *fetcher) request(partitions []int32) *kmsg.FetchRequest {
	topic := kmsg.FetchRequestTopic{Topic: f.topic.Name, TopicID: f.topic.ID}
	for _, partition := range partitions {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset = partition, f.cursor.Next[partition]
		p.PartitionMaxBytes = max(f.fetchBytes/int32(len(partitions)), minPartitionBytes)
		topic.Partitions = append(topic.Partitions, p)
	}
	req := kmsg.NewPtrFetchRequest()
	req.Topics = append(req.Topics, topic)
	req.MinBytes, req.MaxBytes, req.MaxWaitMillis = 1, f.fetchBytes, int32(fetchWait.Milliseconds())
	if f.readCommitted {
		req.IsolationLevel = 1
	}
	return req
}

func (f *fetcher) receive(ctx context.Context, r response) error {
	f.receivedAt = time.Now()
	delete(f.busy, r.leader)
	for _, p := range r.partitions {
		delete(f.inFlight, p)
	}
	if r.err == nil {
		r.err = kerr.ErrorForCode(r.ErrorCode)
	}
	if r.err != nil {
		return f.failed(ctx, fmt.Errorf("read topic %s from broker %d: %w", f.topic.Name, r.leader, r.err))
	}
	if len(r.Topics) == 0 { // throttled; the client delays the next request
		return nil
	}
	var failure error
	for _, p := range r.Topics[0].Partitions {
		switch err := f.receivePartition(ctx, p); {
		case f.placeholders && (errors.Is(err, ErrUnreadable) || err == kerr.CorruptMessage):
			f.skipUnreadable(p.Partition, f.cursor.Next[p.Partition]+1, 0, err) // the extent of the damage is unknown
		case err != nil && (failure == nil || !IsTemporary(err)):
			failure = fmt.Errorf("read %s-%d: %w", f.topic.Name, p.Partition, err)
		}
	}
	return f.failed(ctx, failure)
}

var errBeyondEnd = fmt.Errorf("the offset is beyond the end of the log: %w", kerr.OffsetOutOfRange)

// receivePartition takes one partition of a response. One without batches must not move the cursor: a leader also answers
// so while its disk is busy. Where compaction has removed the last records, the leader sends an empty batch.
func (f *fetcher) receivePartition(ctx context.Context, p kmsg.FetchResponseTopicPartition) error {
	switch err := kerr.ErrorForCode(p.ErrorCode); {
	case err == kerr.OffsetOutOfRange:
		starts, err := ListOffsets(ctx, f.client, OffsetQuery{Topic: f.topic.Name, Partitions: []int32{p.Partition}}, Earliest)
		if err != nil || starts[p.Partition] <= f.cursor.Next[p.Partition] {
			return cmp.Or(err, errBeyondEnd)
		}
		f.skipDeleted(p.Partition, starts[p.Partition])
	case err != nil:
		return err
	default:
		f.skipDeleted(p.Partition, p.LogStartOffset) // a queue does not answer OFFSET_OUT_OF_RANGE
		data, err := newPartitionData(p)
		f.fetched = append(f.fetched, data)
		return err
	}
	return nil
}

// failed returns nil for a temporary error, after arranging to look for new leaders.
func (f *fetcher) failed(ctx context.Context, err error) error {
	if !IsTemporary(err) {
		return err
	}
	f.lookedUp = time.Time{}
	_ = Pause(ctx)
	return nil
}
