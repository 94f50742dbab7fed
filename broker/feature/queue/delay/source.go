package delay

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"

	"millrace/broker/base/decompress"
	"millrace/broker/feature/queue/delay/due"
	"millrace/broker/feature/queue/mark"
	"millrace/replication"
	"millrace/segment"
	"millrace/segment/batch"
)

// message is a delayed message as it was read from its source.
type message struct {
	mark.Message
	source     int64
	content    batch.Record
	codec      batch.Codec
	storedMs   int64
	createTime bool // storedMs may be the producer's, if an earlier version has accepted the message
	repeats    bool // its source is the copy of the previous occurrence
	loaded     bool
	unreadable bool // its source is corrupt
}

// worker is the memory that a step or a request reuses.
type worker struct {
	releaseMs int64 // the time by which the messages of the current release were found to be due

	slot   decompress.Slot
	buffer segment.BatchBuffer
	// A load ends when it has copied room bytes, or when the slot has opened workEnd bytes.
	room    int
	workEnd int64

	builder  *batch.Builder
	built    []byte
	headers  []byte
	entries  []due.Entry
	messages []message
	missing  []*message
	found    []foundRecord

	oversized bool // a message has made the buffers too large to keep
}

type foundRecord struct {
	message *message
	record  batch.Record
}

var workers = sync.Pool{New: func() any { return &worker{builder: newBuilder()} }}

func newWorker(slot decompress.Slot) *worker {
	w := workers.Get().(*worker)
	w.slot = slot
	return w
}

func (w *worker) free() {
	w.unload()
	w.slot = decompress.Slot{}
	workers.Put(w)
}

// unload drops the messages and their copies, and releases the slot that large ones have kept.
func (w *worker) unload() {
	clear(w.messages)
	w.messages = w.messages[:0]
	w.builder.Reset()
	if w.oversized {
		w.builder, w.built, w.headers, w.oversized = newBuilder(), nil, nil, false
	}
	w.slot.Release()
}

func newBuilder() *batch.Builder {
	b := batch.NewBuilder()
	b.ProducerID = batch.BrokerProducerID
	return b
}

// maxLoadWork is how many bytes one load decompresses before it stops. It may exceed that by one batch.
const maxLoadWork = 128 << 20

// errLimit ends a read that has done enough for one step.
var errLimit = errors.New("the read has reached a limit")

// beginLoad sets the limits for the following calls of loadSome.
func (w *worker) beginLoad(maxBytes int) { w.room, w.workEnd = maxBytes, w.slot.Bytes()+maxLoadWork }

func (w *worker) exhausted() bool { return w.room <= 0 || w.slot.Bytes() >= w.workEnd }

// loadAll loads the messages that are not loaded, and reads each batch once. It goes on after an error, so that an
// unreadable batch does not hold back the others, and returns the first one. The caller has bounded the messages' size,
// but their batches may be far larger. So loadAll may stop early, and has then tried only n of the messages.
func (w *worker) loadAll(replica *replication.Partition, messages []message) (n int, first error) {
	w.beginLoad(math.MaxInt)
	w.missing = w.missing[:0]
	for i := range messages {
		if !messages[i].loaded {
			messages[i].unreadable = false // an earlier read may have failed
			w.missing = append(w.missing, &messages[i])
		}
	}
	sortBySource(w.missing)
	rest := w.missing
	for len(rest) > 0 && !w.exhausted() {
		var err error
		rest, err = w.loadSome(replica, rest)
		first = cmp.Or(first, err)
	}
	clear(w.missing)
	return len(messages) - len(rest), first
}

// loadUpTo loads the first n of some messages, which are sorted by source. It stops after the batch with which their
// size reaches maxBytes, or the work reaches maxLoadWork.
func (w *worker) loadUpTo(replica *replication.Partition, messages []message, maxBytes int) (n int, err error) {
	wanted := make([]*message, len(messages))
	for i := range messages {
		wanted[i] = &messages[i]
	}
	for w.beginLoad(maxBytes); len(wanted) > 0 && !w.exhausted() && err == nil; {
		wanted, err = w.loadSome(replica, wanted)
	}
	return len(messages) - len(wanted), err
}

func sortBySource(messages []*message) {
	slices.SortFunc(messages, func(a, b *message) int { return cmp.Compare(a.source, b.source) })
}

// loadSome loads the first of some messages, which are sorted by source, and those that the same read brings within
// the limits of beginLoad. It returns the others.
// A message whose source holds none, or cannot be read, stays unloaded. A corrupt source is no error.
func (w *worker) loadSome(replica *replication.Partition, wanted []*message) (rest []*message, err error) {
	rest = wanted
	o := segment.BatchOptions{Offset: wanted[0].source, UpTo: replica.LogEndOffset(), MaxBytes: readSize(wanted), Slot: &w.slot, Buffer: &w.buffer}
	err = replica.Batches(o, func(b batch.Batch) error {
		n := 0
		for n < len(rest) && rest[n].source <= b.LastOffset() {
			n++
		}
		inBatch := rest[:n]
		rest = rest[n:]
		if n == 0 {
			return nil
		}
		err := w.slot.Open(b, func(it *batch.RecordIter) error { return w.extract(b, it, inBatch) })
		if err == nil && w.exhausted() {
			return errLimit
		}
		return err
	})
	if errors.Is(err, errLimit) {
		return rest, nil
	}
	if len(rest) == len(wanted) {
		wanted[0].unreadable, rest = isUnreadable(err), rest[1:]
	}
	if isUnreadable(err) {
		return rest, nil
	}
	if err != nil {
		err = fmt.Errorf("read the delayed message at offset %d: %w", wanted[0].source, err)
	}
	return rest, err
}

// readSize returns how many bytes to read for the first of some messages. If they lie close together, each may be in a small
// batch of its own, and one read serves many.
func readSize(wanted []*message) int {
	const (
		maxSpread     = 4 // offsets for each wanted message
		bytesPerBatch = 512
	)
	n := 1
	for n < len(wanted) && n*bytesPerBatch < scanBytes && wanted[n].source-wanted[0].source <= int64(n*maxSpread) {
		n++
	}
	return n * bytesPerBatch
}

// extract copies the wanted messages out of their batch, with one allocation. A large copy keeps the slot until unload.
func (w *worker) extract(b batch.Batch, it *batch.RecordIter, wanted []*message) error {
	size := 0
	for w.found = w.found[:0]; len(wanted) > 0 && it.Next(); {
		r := it.Record()
		for offset := b.BaseOffset() + int64(r.OffsetDelta); len(wanted) > 0 && wanted[0].source <= offset; wanted = wanted[1:] {
			if wanted[0].source == offset {
				w.found = append(w.found, foundRecord{wanted[0], *r})
				size += sizeOf(r)
			}
		}
	}
	w.room -= size
	if size > decompress.SmallBytes {
		w.slot.Keep()
	}
	w.oversized = w.oversized || size > 4*maxBatchBytes
	memory := make([]byte, 0, size)
	keep := func(field []byte) []byte {
		if field == nil {
			return nil
		}
		memory = append(memory, field...)
		return memory[len(memory)-len(field):]
	}
	for i := range w.found {
		m, r := w.found[i].message, &w.found[i].record
		if m.Message, m.loaded = mark.Waiting(b, r); !m.loaded {
			m.Message = mark.Message{}
			continue
		}
		m.Cron, m.content.Key, m.content.Value = keep(m.Cron), keep(r.Key), keep(r.Value)
		start := len(memory)
		memory, m.content.HeaderCount = mark.AppendContent(memory, r)
		m.content.RawHeaders, m.repeats = memory[start:], len(m.Cron) > 0 && mark.Read(b, r).Kind == mark.Released
		m.codec, m.storedMs, m.createTime = b.Codec(), b.MaxTimestamp(), !b.IsLogAppendTime() && m.source == m.Original
	}
	clear(w.found)
	return it.Err()
}
