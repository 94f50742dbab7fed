package matrix

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// hiding is a feature that hides records.
type hiding struct {
	name string
	// features is the topic's queue.features. filter is set if the topic is read through a view.
	features, filter string
	// hidden and visible are the headers of such records. released is that of a record that becomes visible by itself.
	hidden, visible, released header
}

var hidings = []hiding{
	{name: "delay", features: "delay", hidden: header{"millrace.delay.ms", []byte("3600000")}, visible: header{"other", []byte("1")},
		released: header{"millrace.delay.ms", []byte("20")}},
	{name: "ttl", features: "ttl", hidden: header{"millrace.ttl.ms", []byte("1")}, visible: header{"millrace.ttl.ms", []byte("3600000")}},
	{name: "view", filter: "region = 'eu'", hidden: header{"region", []byte("us")}, visible: header{"region", []byte("eu")}},
}

// hiddenLayouts has the content of each partition. A word is a batch, and a letter is a record:
//
//	v  visible
//	h  hidden
//	L  hidden, and so large that three of them exceed every client's default fetch size for a partition
//	Z  a word by itself, only with zstd: hidden batches that expand to more than the broker examines for one fetch
//	r  released after a short delay; visible from the start if the feature releases nothing
//	^  no record: the clients start at the next record, and not at offset 0
//
// A prefix such as "commit1:" writes the batch in a transaction of that producer. No producer aborts twice, because
// @platformatic/kafka could not skip that. A commit follows each abort, which a client would skip if it missed the marker.
var hiddenLayouts = []string{
	"hh hvhvvh hhh h vv r L L L v Z hv commit1:hvh commit1:hh abort1:hh commit1:v abort2:vh hh commit2:hv vh hh commit1:h",
	"vv vh^hh hh hvv hh",
	"v hvh^hh hh",
}

var hiddenCodecs = map[string]kgo.CompressionCodec{
	"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
	"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
}

// hiddenTopic writes a topic with hidden records, and remembers the visible ones.
type hiddenTopic struct {
	m *matrix
	hiding
	codec string
	// source is the topic that is written, and read is the one that the clients read.
	source, read string
	// producers has a client for each transactional producer of the layouts, and the idempotent one under "".
	producers  map[string]*kgo.Client
	partitions []hiddenPartition
}

type hiddenPartition struct {
	start   int64
	visible map[int]record // by offset
	aborted map[int]bool
}

func newHiddenTopic(m *matrix, h hiding, codec string) *hiddenTopic {
	name := "h-" + h.name + "-" + codec
	t := &hiddenTopic{m: m, hiding: h, codec: codec, source: name, read: name, producers: map[string]*kgo.Client{}}
	if h.filter != "" {
		t.source += "-source"
	}
	for range hiddenLayouts {
		t.partitions = append(t.partitions, hiddenPartition{visible: map[int]record{}, aborted: map[int]bool{}})
	}
	return t
}

// create creates the topic and writes hiddenLayouts.
func (t *hiddenTopic) create(ctx context.Context, admin *kadm.Client) error {
	configs := map[string]*string{}
	if t.features != "" {
		configs["queue.features"] = &t.features
	}
	if _, err := admin.CreateTopic(ctx, int32(len(hiddenLayouts)), int16(t.m.nodes), configs, t.source); err != nil {
		return fmt.Errorf("create topic %s: %w", t.source, err)
	}
	if t.filter != "" {
		if err := createView(ctx, admin, t.read, t.source, t.filter); err != nil {
			return err
		}
	}
	for p, layout := range hiddenLayouts {
		for word := range strings.FieldsSeq(layout) {
			if err := t.write(ctx, int32(p), word); err != nil {
				return fmt.Errorf("write %s to %s/%d: %w", word, t.source, p, err)
			}
		}
	}
	return nil
}

func createView(ctx context.Context, admin *kadm.Client, name, source, filter string) error {
	if _, err := admin.CreateTopic(ctx, -1, -1, map[string]*string{"view.source": &source, "view.filter": &filter}, name); err != nil {
		return fmt.Errorf("create view %s: %w", name, err)
	}
	return nil
}

// write writes one word of a layout.
func (t *hiddenTopic) write(ctx context.Context, partition int32, word string) error {
	if word == "Z" {
		return t.writeLongRange(ctx, partition)
	}
	transaction, letters, transactional := strings.Cut(word, ":")
	if !transactional {
		cl, err := t.producer("")
		if err != nil {
			return err
		}
		return t.writeBatch(ctx, cl, partition, word, false)
	}
	cl, err := t.producer(transaction[len(transaction)-1:])
	if err != nil {
		return err
	}
	if err := cl.BeginTransaction(); err != nil {
		return err
	}
	aborts := strings.HasPrefix(transaction, "abort")
	if err := t.writeBatch(ctx, cl, partition, letters, aborts); err != nil {
		return err
	}
	return cl.EndTransaction(ctx, kgo.TransactionEndTry(!aborts))
}

func (t *hiddenTopic) writeLongRange(ctx context.Context, partition int32) error {
	const batches, valueBytes = 80, 900_000
	if t.codec != "zstd" {
		return nil
	}
	cl, err := t.producer("")
	if err != nil {
		return err
	}
	done, zeros := kgo.AbortingFirstErrPromise(cl), make([]byte, valueBytes)
	for range batches {
		r := t.newRecord(partition, 'h', 0)
		r.Value = zeros
		cl.Produce(ctx, r, done.Promise())
	}
	return errors.Join(cl.Flush(ctx), done.Err())
}

func (t *hiddenTopic) producer(id string) (*kgo.Client, error) {
	if cl := t.producers[id]; cl != nil {
		return cl, nil
	}
	opts := []kgo.Opt{kgo.ManualFlushing(), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(hiddenCodecs[t.codec])}
	if id != "" {
		opts = append(opts, kgo.TransactionalID(t.source+"-"+id))
	}
	cl, err := t.m.connect(opts...)
	if err == nil {
		t.producers[id] = cl
	}
	return cl, err
}

func (t *hiddenTopic) writeBatch(ctx context.Context, cl *kgo.Client, partition int32, letters string, aborted bool) error {
	start := strings.IndexByte(letters, '^')
	letters = strings.ReplaceAll(letters, "^", "")
	var batch []*kgo.Record
	done := kgo.AbortingFirstErrPromise(cl)
	for i, letter := range letters {
		r := t.newRecord(partition, letter, i)
		batch = append(batch, r)
		cl.Produce(ctx, r, done.Promise())
	}
	if err := errors.Join(cl.Flush(ctx), done.Err()); err != nil {
		return err
	}
	p := &t.partitions[partition]
	if start >= 0 {
		p.start = batch[start].Offset
	}
	for i, r := range batch {
		switch {
		case letters[i] == 'h' || letters[i] == 'L':
			continue
		case letters[i] == 'r' && t.released.key != "":
			var err error
			if r, err = t.awaitRelease(ctx, r); err != nil {
				return err
			}
		}
		visible := record{partition: partition, timestamp: r.Timestamp.UnixMilli(), key: r.Key, value: r.Value}
		for _, h := range r.Headers {
			visible.headers = append(visible.headers, header{h.Key, h.Value})
		}
		p.visible[int(r.Offset)], p.aborted[int(r.Offset)] = visible, aborted
	}
	return nil
}

func (t *hiddenTopic) newRecord(partition int32, letter rune, index int) *kgo.Record {
	// The repetition makes the codec worthwhile; franz-go would otherwise send the batch uncompressed.
	h, value := t.visible, []byte(rand.Text()+strings.Repeat(string(letter), 300))
	switch {
	case letter == 'h':
		h = t.hidden
	case letter == 'L':
		h, value = t.hidden, make([]byte, 500_000)
		rand.Read(value[:400_000])
	case letter == 'r' && t.released.key != "":
		h = t.released
	}
	return &kgo.Record{
		Topic: t.source, Partition: partition, Key: fmt.Append(nil, index), Value: value,
		Timestamp: time.Now().Add(-time.Minute).Add(time.Duration(index) * time.Millisecond),
		Headers:   []kgo.RecordHeader{{Key: h.key, Value: h.value}},
	}
}

// awaitRelease returns the released copy of a delayed record. The broker chooses its offset, timestamp and headers.
func (t *hiddenTopic) awaitRelease(ctx context.Context, original *kgo.Record) (*kgo.Record, error) {
	cl, err := t.m.connect(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{t.read: {original.Partition: kgo.NewOffset().At(original.Offset)}}))
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	fetches := cl.PollRecords(ctx, 1)
	if err := fetches.Err(); err != nil {
		return nil, fmt.Errorf("await the release of offset %d: %w", original.Offset, err)
	}
	r := fetches.Records()[0]
	if r.Offset <= original.Offset || !slices.Equal(r.Key, original.Key) || !slices.Equal(r.Value, original.Value) {
		return nil, fmt.Errorf("offset %d is not a released copy of offset %d", r.Offset, original.Offset)
	}
	return r, nil
}

// expected returns the records of a partition by offset, and the offsets that c must read.
func (p hiddenPartition) expected(c client) (records []record, offsets []int) {
	for offset, r := range p.visible {
		if int64(offset) >= p.start && (!p.aborted[offset] || !c.idempotent) { // a client without transactions reads aborted records
			records = append(records, make([]record, max(offset+1-len(records), 0))...)
			records[offset], offsets = r, append(offsets, offset)
		}
	}
	slices.Sort(offsets)
	return records, offsets
}

func (t *hiddenTopic) close() {
	for _, cl := range t.producers {
		cl.Close()
	}
}
