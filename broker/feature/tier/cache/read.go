package cache

import (
	"context"
	"slices"
	"sort"

	"millrace/broker/feature/tier/format"
	"millrace/net/fair"
	"millrace/replication"
	"millrace/replication/isr"
	"millrace/segment"
)

const (
	// maxAhead is how many chunks are loaded in advance for one reader.
	maxAhead = 32
	// spanAhead is from how many on they are loaded in spans.
	spanAhead = 14
	// The memory of an entry, of an item in a manifest, and of one in a footer.
	entryBytes, manifestItemBytes, chunkBytes = 512, 256, 40
)

func manifestBytes(m *format.Manifest) int64 {
	return entryBytes + int64(len(m.Pages)*2+len(m.Objects))*manifestItemBytes + int64(len(m.Epochs))*16
}

// Add stores a manifest that this broker has written, which must not be modified any more.
func (c *Cache) Add(name string, m *format.Manifest) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := &entry{key: key{name, indexPosition}, phase: loaded, value: m}
	c.entries[e.key] = e // the name is new
	c.unpinned(e)
	c.resize(e, manifestBytes(m))
}

// Forget frees a manifest that has been replaced.
func (c *Cache) Forget(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.entries[key{name, indexPosition}]; e != nil && e.element != nil {
		c.remove(e)
	}
}

// The following methods require c.mu.

func (c *Cache) manifest(r reader, name string) (*format.Manifest, error) {
	if name == "" {
		return new(format.Manifest), nil
	}
	e, err := c.get(r, key{name, indexPosition}, 32<<10, func(ctx context.Context) (any, int64, error) {
		m, err := c.bucket.ReadManifest(ctx, name)
		if err != nil {
			return nil, entryBytes, err
		}
		return m, manifestBytes(m), nil
	})
	if err != nil {
		return nil, err
	}
	c.markRead(e)
	return e.value.(*format.Manifest), nil
}

func (c *Cache) footer(r reader, o format.Object) ([]format.Chunk, error) {
	if o.FooterBytes == 0 {
		return []format.Chunk{{Extent: o.Extent}}, nil
	}
	r.next = o.Next
	e, err := c.get(r, key{o.Name, indexPosition}, entryBytes+2*o.FooterBytes, func(ctx context.Context) (any, int64, error) {
		chunks, err := c.bucket.ReadFooter(ctx, o)
		return chunks, entryBytes + int64(len(chunks))*chunkBytes, err
	})
	if err != nil {
		return nil, err
	}
	c.markRead(e)
	return e.value.([]format.Chunk), nil
}

// chunk returns the entry of a chunk. If that has to be loaded, it becomes a part of s.
func (c *Cache) chunk(r reader, s *span, chunk format.Chunk) (*entry, error) {
	r.next, r.joins = chunk.Next, s.chunks > 0
	k := key{s.name, chunk.Position}
	missing := c.entries[k] == nil
	e, err := c.get(r, k, entryBytes+chunk.Bytes, func(ctx context.Context) (any, int64, error) {
		records, err := c.loadChunk(ctx, r.user, s, chunk)
		if err != nil {
			return nil, entryBytes, err
		}
		return records, entryBytes + chunk.Bytes + int64(len(records.Aborted))*32, nil
	})
	if missing && c.entries[k] != nil {
		s.add(chunk)
	}
	return e, err
}

// loadChunk is called without c.mu.
func (c *Cache) loadChunk(ctx context.Context, u fair.User, s *span, chunk format.Chunk) (*format.Records, error) {
	sealer, unit, err := c.download(ctx, s, chunk)
	if err == nil {
		err = c.processors.Acquire(ctx, u, 1)
	}
	if err != nil {
		return nil, err
	}
	defer c.processors.Release(u, 1)
	return sealer.OpenChunk(chunk, unit)
}

// locate returns the first chunk from offset on that has at least the given timestamp, the later ones of its object, and the name
// of that. There are no chunks if it finds none.
func (c *Cache) locate(r reader, manifest string, offset, timestamp int64) (name string, _ []format.Chunk, _ error) {
	m, err := c.manifest(r, manifest)
	if err != nil {
		return "", nil, err
	}
	for _, p := range m.PagesFrom(offset) {
		if p.MaxTimestamp < timestamp {
			continue
		}
		r.next = p.Next
		if name, chunks, err := c.locate(r, p.Name, offset, timestamp); err != nil || len(chunks) > 0 {
			return name, chunks, err
		}
	}
	for _, o := range m.ObjectsFrom(offset) {
		if o.MaxTimestamp < timestamp {
			continue
		}
		chunks, err := c.footer(r, o)
		chunks = chunks[sort.Search(len(chunks), func(i int) bool { return chunks[i].Next > offset }):]
		if i := slices.IndexFunc(chunks, func(x format.Chunk) bool { return x.MaxTimestamp >= timestamp }); err != nil || i >= 0 {
			return o.Name, chunks[max(i, 0):], err
		}
	}
	return "", nil, nil
}

func readerOf(p *replication.Partition, u fair.User, t *isr.Tier) reader {
	return reader{waker: p, user: u, manifest: t.Manifest, partition: p, next: t.End}
}

// anyTime is below the timestamp of every chunk.
const anyTime = -1

// Read implements replication.TierReader. The batches come from one object, so that its aborted transactions apply to no others.
func (c *Cache) Read(p *replication.Partition, u fair.User, t *isr.Tier, dst []segment.Range, o segment.ReadOptions) (
	_ []segment.Range, aborted []segment.AbortedTxn, found bool, _ error,
) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r, first := readerOf(p, u, t), len(dst)
	name, chunks, err := c.locate(r, t.Manifest, o.Offset, anyTime)
	for i, chunk := range chunks {
		if i > 0 && c.entries[key{name, chunk.Position}] == nil {
			break
		}
		var e *entry
		if e, err = c.chunk(r, &span{name: name}, chunk); err != nil {
			break
		}
		records := e.value.(*format.Records)
		batches, next := records.Select(o.Offset, o.UpTo, o.MaxBytes, o.MinOne && i == 0)
		if len(batches) == 0 {
			break
		}
		held := c.pin(r, e)
		if held == nil {
			err = replication.ErrTierBusy
			break
		}
		dst, o.MaxBytes = append(dst, segment.Range{Mem: batches, Len: len(batches), Ref: held}), o.MaxBytes-len(batches)
		if o.Committed {
			aborted = appendOverlapping(aborted, records.Aborted, o.Offset, next, i == 0)
		}
		o.Offset = next
		if next < chunk.Next {
			break
		}
		inAdvance := r
		inAdvance.waker, inAdvance.ahead = nil, min(2*e.ahead+2, maxAhead)
		c.readAhead(inAdvance, t, next)
	}
	if len(dst) > first {
		c.Hits.Add(1)
		err = nil // the next read meets it again
	}
	return dst, aborted, len(chunks) > 0, err
}

// appendOverlapping appends the transactions that overlap the offsets [from, upTo). Those that begin earlier are in dst already,
// unless this is the first range.
func appendOverlapping(dst, all []segment.AbortedTxn, from, upTo int64, first bool) []segment.AbortedTxn {
	earlier := dst
	for _, t := range all {
		isSame := func(x segment.AbortedTxn) bool { return x.LastOffset == t.LastOffset }
		if t.LastOffset >= from && t.FirstOffset < upTo && (first || t.FirstOffset >= from || !slices.ContainsFunc(earlier, isSame)) {
			dst = append(dst, t)
		}
	}
	return dst
}

// readAhead starts to load r.ahead chunks from offset on. It stops at a footer or a page that it has to load first. Once a reader has
// reached spanAhead, it gets whole spans, which may go further.
func (c *Cache) readAhead(r reader, t *isr.Tier, offset int64) {
	for n := r.ahead; n > 0 && offset < t.End; {
		name, chunks, _ := c.locate(r, t.Manifest, offset, anyTime) // a reader meets the error later
		if len(chunks) == 0 {
			return
		}
		s := &span{name: name}
		for _, chunk := range chunks {
			continues := r.ahead >= spanAhead && s.continuesWith(chunk)
			if n <= 0 && !continues {
				return
			}
			if !continues && s.chunks > 0 {
				s = &span{name: name}
			}
			if e := c.entries[key{name, chunk.Position}]; e != nil {
				e.ahead = max(e.ahead, r.ahead)
			} else {
				_, _ = c.chunk(r, s, chunk) // likewise
			}
			n, offset = n-1, chunk.Next
		}
	}
}

// FindTime implements replication.TierReader.
func (c *Cache) FindTime(p *replication.Partition, u fair.User, t *isr.Tier, offset, timestamp int64) (from, upTo int64, _ error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, chunks, err := c.locate(readerOf(p, u, t), t.Manifest, offset, timestamp)
	if len(chunks) == 0 {
		return 0, 0, err
	}
	return chunks[0].Base, chunks[0].Next, nil
}

// EndOfEpoch implements replication.TierReader.
func (c *Cache) EndOfEpoch(p *replication.Partition, t *isr.Tier, epoch int32) (found int32, end int64, _ error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	m, err := c.manifest(readerOf(p, fair.Node, t), t.Manifest)
	if err != nil {
		return -1, -1, err
	}
	epochs := m.EpochCache()
	found, end = epochs.EndOffsetFor(epoch, t.End)
	return found, end, nil
}
