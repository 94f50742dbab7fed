package delay

import (
	"cmp"
	"fmt"
	"slices"
	"sync"

	"millrace/broker/queue/delay/due"
	"millrace/broker/queue/mark"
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
	loaded     bool
	unreadable bool // its source is corrupt
}

// worker is the memory that a step or a request reuses.
type worker struct {
	reader   segment.BatchReader
	builder  *batch.Builder
	built    []byte
	headers  []byte
	entries  []due.Entry
	messages []message
	missing  []*message
	found    []foundRecord
}

type foundRecord struct {
	message *message
	record  batch.Record
}

var workers = sync.Pool{New: func() any {
	w := &worker{builder: batch.NewBuilder()}
	w.builder.ProducerID = batch.BrokerProducerID
	return w
}}

// loadAll loads the messages that are not loaded, and reads each batch once. It goes on after an error, so that an
// unreadable batch does not hold back the others, and returns the first one.
func (w *worker) loadAll(log *segment.Log, messages []message) (first error) {
	w.missing = w.missing[:0]
	for i := range messages {
		if !messages[i].loaded {
			messages[i].unreadable = false // an earlier read may have failed
			w.missing = append(w.missing, &messages[i])
		}
	}
	sortBySource(w.missing)
	for rest := w.missing; len(rest) > 0; {
		var err error
		rest, err = w.loadSome(log, rest)
		first = cmp.Or(first, err)
	}
	clear(w.missing)
	return first
}

// loadUpTo loads the first n of some messages, which are sorted by source. It stops when their size reaches maxBytes.
func (w *worker) loadUpTo(log *segment.Log, messages []message, maxBytes int) (n int, err error) {
	wanted := make([]*message, len(messages))
	for i := range messages {
		wanted[i] = &messages[i]
	}
	for len(wanted) > 0 && maxBytes > 0 && err == nil {
		for wanted, err = w.loadSome(log, wanted); n < len(messages)-len(wanted); n++ {
			maxBytes -= sizeOf(&messages[n].content)
		}
	}
	return n, err
}

func sortBySource(messages []*message) {
	slices.SortFunc(messages, func(a, b *message) int { return cmp.Compare(a.source, b.source) })
}

// loadSome loads the first of some messages, which are sorted by source, and those that the same read brings. It returns
// the others. A message whose source holds none, or cannot be read, stays unloaded. A corrupt source is no error.
func (w *worker) loadSome(log *segment.Log, wanted []*message) (rest []*message, err error) {
	rest = wanted
	_, err = w.reader.Read(log, wanted[0].source, readSize(wanted), log.LogEndOffset(), func(b batch.Batch) error {
		n := 0
		for n < len(rest) && rest[n].source <= b.LastOffset() {
			n++
		}
		inBatch := rest[:n]
		if rest = rest[n:]; n == 0 {
			return nil
		}
		return w.extract(b, inBatch)
	})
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

// extract copies the wanted messages out of their batch, with one allocation.
func (w *worker) extract(b batch.Batch, wanted []*message) error {
	it, err := batch.Records(b, batch.MaxDecompressedBytes)
	if err != nil {
		return err
	}
	defer it.Close()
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
		w.headers, m.content.HeaderCount = mark.AppendContent(w.headers[:0], r)
		m.Cron, m.content.Key, m.content.Value, m.content.RawHeaders = keep(m.Cron), keep(r.Key), keep(r.Value), keep(w.headers)
		m.codec, m.storedMs = b.Codec(), b.MaxTimestamp()
	}
	clear(w.found)
	return it.Err()
}
