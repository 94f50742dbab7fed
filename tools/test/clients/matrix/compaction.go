package matrix

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// compactedTopics holds the expected records of the topics of the compaction phase, which have one partition each. The
// index of a record is its offset.
type compactedTopics map[string][]record

const (
	compactedPrefix = "c-"
	// compactionLag keeps the cleaner away from the topics until every client has read them.
	compactionLag = "min.compaction.lag.ms"
	// A record that is rollAhead in the future rolls a segment, because segment.ms is shorter.
	rollAhead = 45 * time.Minute
	// compactedFetchBytes is less than one of the large batches, and the default of kafka-go.
	compactedFetchBytes = 1_000_000
)

// compaction lets every client write realistic records with every codec to compacted topics, and read all of those
// topics before and after the broker compacts them.
func (m *matrix) compaction(ctx context.Context) error {
	cl, err := m.connect(kgo.DisableIdempotentWrite(), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(2<<20))
	if err != nil {
		return err
	}
	defer cl.Close()
	topics, err := m.writeCompacted(ctx, cl)
	if err != nil {
		return err
	}
	m.readCompacted(ctx, "before", topics, allOffsets)
	lag := []kadm.AlterConfig{{Name: compactionLag, Value: new("0")}}
	if _, err := kadm.NewClient(cl).AlterTopicConfigs(ctx, lag, slices.Collect(maps.Keys(topics))...); err != nil {
		return err
	}
	err = m.awaitCompaction(ctx, topics)
	m.report.cell("compact", fmt.Sprintf("%d topics", len(topics)), err)
	if err == nil {
		m.readCompacted(ctx, "after", topics, newestOffsets)
	}
	return nil
}

// writeCompacted creates and fills the topics. It returns those that were written completely.
func (m *matrix) writeCompacted(ctx context.Context, cl *kgo.Client) (compactedTopics, error) {
	now := time.Now()
	// Each of these batches fills a segment, so compaction leaves segments without records.
	own := compactedTopics{
		compactedPrefix + "600000-bytes":  largeRecords(now, 5, 600_000),
		compactedPrefix + "1010000-bytes": largeRecords(now, 3, 1_010_000),
	}
	names := slices.Collect(maps.Keys(own))
	for _, c := range m.clients {
		for _, codec := range c.codecs {
			names = append(names, topicName(compactedPrefix, c, codec))
		}
	}
	created, err := kadm.NewClient(cl).CreateTopics(ctx, 1, int16(m.nodes), map[string]*string{
		"cleanup.policy": new("compact"), "segment.bytes": new("1048576"), "segment.ms": new("1800000"),
		"min.cleanable.dirty.ratio": new("0"), compactionLag: new("86400000"),
	}, names...)
	if err = errors.Join(err, created.Error()); err != nil {
		return nil, fmt.Errorf("create topics: %w", err)
	}
	// The timestamps are in the past, because those that a client sets by itself are expected to be later.
	topics, records := compactedTopics{}, realisticRecords(now.Add(-time.Minute))
	var mu sync.Mutex
	m.eachClient(func(c client) {
		written, err := m.writeClient(ctx, compactedPrefix, c, records)
		m.report.cell("write "+c.name+" to compacted topics", fmt.Sprintf("%d records with each of %d codecs", len(records), written), err)
		mu.Lock()
		defer mu.Unlock()
		for _, codec := range c.codecs[:written] {
			name := topicName(compactedPrefix, c, codec)
			topics[name], own[name] = slices.Clone(records), nil
		}
	})
	roll := record{timestamp: now.Add(rollAhead).UnixMilli(), key: []byte("roll"), value: []byte("first of the active segment")}
	for name, records := range own {
		for _, r := range append(records, roll) {
			rec := &kgo.Record{Topic: name, Key: r.key, Value: r.value, Timestamp: time.UnixMilli(r.timestamp)}
			if err := cl.ProduceSync(ctx, rec).FirstErr(); err != nil {
				return nil, fmt.Errorf("produce to %s: %w", name, err)
			}
			topics[name] = append(topics[name], r)
		}
	}
	return topics, nil
}

// allOffsets returns the offset of every record.
func allOffsets(records []record) (offsets []int) {
	for i := range records {
		offsets = append(offsets, i)
	}
	return offsets
}

// newestOffsets returns the offsets of the records that compaction keeps.
func newestOffsets(records []record) []int {
	newest := map[string]int{}
	for i, r := range records {
		newest[string(r.key)] = i
	}
	return slices.Sorted(maps.Values(newest))
}

// awaitCompaction reads the topics again and again until only the newest record of each key is left.
func (m *matrix) awaitCompaction(ctx context.Context, topics compactedTopics) error {
	ctx, cancel := context.WithTimeout(ctx, programLimit)
	defer cancel()
	for pending := maps.Clone(topics); len(pending) > 0; time.Sleep(200 * time.Millisecond) {
		counts, err := m.countRecords(ctx, pending)
		if err != nil {
			return fmt.Errorf("%v are not compacted: %w", slices.Sorted(maps.Keys(pending)), err)
		}
		maps.DeleteFunc(pending, func(name string, records []record) bool { return counts[name] == len(newestOffsets(records)) })
	}
	return nil
}

// countRecords reads each topic up to its last record.
func (m *matrix) countRecords(ctx context.Context, topics compactedTopics) (map[string]int, error) {
	cl, err := m.connect(kgo.ConsumeTopics(slices.Collect(maps.Keys(topics))...), kgo.FetchMaxWait(100*time.Millisecond))
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	counts := map[string]int{}
	for left := len(topics); left > 0; {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return nil, err
		}
		for r := range fetches.RecordsAll() {
			counts[r.Topic]++
			if r.Offset == int64(len(topics[r.Topic])-1) {
				left--
			}
		}
	}
	return counts, nil
}

// readCompacted lets every client read all topics, and expects the records at the offsets that expected returns.
func (m *matrix) readCompacted(ctx context.Context, when string, topics compactedTopics, expected func([]record) []int) {
	counts, total := map[string][]int64{}, 0
	for name, records := range topics {
		n := len(expected(records))
		counts[name], total = []int64{int64(n)}, total+n
	}
	// The topics of a writer that cannot set timestamps are compared without them.
	ownTimestamps := map[string]bool{}
	for _, c := range m.clients {
		for _, codec := range c.codecs {
			ownTimestamps[topicName(compactedPrefix, c, codec)] = !c.setsTimestamps()
		}
	}
	m.eachClient(func(c client) {
		began := time.Now()
		got := map[string][]seen{}
		err := m.consume(ctx, c, when+"-"+slug(c.name), counts, consumeOptions{fetchBytes: compactedFetchBytes}, func(topic string, _ int32, s seen) {
			got[topic] = append(got[topic], s)
		})
		for _, name := range slices.Sorted(maps.Keys(topics)) {
			if wrong := compareRecords(c, topics[name], expected(topics[name]), ownTimestamps[name], got[name]); wrong != nil {
				err = errors.Join(err, fmt.Errorf("%s: %w", name, wrong))
				break
			}
		}
		detail := fmt.Sprintf("%d records of %d topics, %.1f s", total, len(topics), time.Since(began).Seconds())
		m.report.cell(c.name+" reads "+when+" compaction", detail, err)
	})
}
