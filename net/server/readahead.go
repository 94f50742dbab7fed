package server

// This file reads ahead for consumers whose data is not in the page cache. It begins after a connection's first cache miss,
// which sets Conn.cold. The event loop asks its prober whether a range is in the page cache, and prefetches it if not.
//
// A prefetch asks a reader goroutine to load a range, and nothing waits for it. It is refused if the readers' queue is full.
// A refused range does not count as requested, so a later call tries it again.

const (
	// aheadBlockBytes is the size and alignment of a block, the unit of read-ahead. It equals the size of a huge page, which
	// is cheap for the page cache.
	aheadBlockBytes = 2 << 20
	// aheadBlocks is how many blocks are read ahead of the one being sent.
	aheadBlocks = 2
	// aheadParts is how many later file ranges of a response are prefetched while the connection waits for the disk.
	aheadParts = 8
)

// blockAfter returns the start of the block after the one that contains off.
func blockAfter(off int64) int64 { return off&^(aheadBlockBytes-1) + aheadBlockBytes }

// coldStreams tracks the files that a connection reads sequentially from disk, so that the next blocks can be read
// while the current one is sent and processed by the client. Only the connection's event loop uses it.
type coldStreams struct {
	streams          [128]coldStream
	nextEvict        int // index of the next entry to be reused
	nextPrefetchPart int // in the response that is being sent, the parts below this index have been prefetched
}

// coldStream is the read position in one file. f is only compared, never used: it may have been closed.
type coldStream struct {
	f            File
	lastSendPos  int64 // position of the most recent send
	requestedEnd int64 // blocks below this position have been requested
}

// find returns the stream that reads f at off. The read is sequential if it is at most one block past the previous position
// of a stream. Otherwise find starts a new stream in the place of the oldest one.
func (s *coldStreams) find(f File, off int64) (_ *coldStream, sequential bool) {
	for i := range s.streams {
		if stream := &s.streams[i]; stream.f == f && off >= stream.lastSendPos && off-stream.lastSendPos <= aheadBlockBytes {
			return stream, true
		}
	}
	stream := &s.streams[s.nextEvict]
	s.nextEvict = (s.nextEvict + 1) % len(s.streams)
	*stream = coldStream{f: f}
	return stream, false
}

// readAhead prefetches up to aheadBlocks blocks after the one that is being sent. sent is how many bytes of p have been
// sent. It goes past the end of p only if the client is reading sequentially, because the client's next fetch will then
// want that data.
func (l *loop) readAhead(c *Conn, p *Part, sent int) {
	f := p.file()
	if c.cold == nil || f == nil {
		return
	}
	off := p.Off + int64(sent)
	stream, sequential := c.cold.find(f, off)
	stream.lastSendPos = off
	nextBlock := blockAfter(off)
	until := nextBlock + aheadBlocks*aheadBlockBytes
	if !sequential {
		until = min(until, p.Off+int64(p.Len))
	}
	for blockPos := max(nextBlock, stream.requestedEnd); blockPos < until; blockPos += aheadBlockBytes {
		if cached := l.prober.cachedOrLoading(p.Fd, blockPos, aheadBlockBytes); !cached {
			if queued := l.s.readers.poolFor(f).prefetch(f, blockPos, aheadBlockBytes); !queued {
				return
			}
		}
		stream.requestedEnd = blockPos + aheadBlockBytes
	}
}

// prefetchLaterParts is called while c waits for the disk to load part i of the response r. It prefetches the first block
// of each file range among the next aheadParts parts. A response with many partitions then does not wait for the disk once
// for each.
func (l *loop) prefetchLaterParts(c *Conn, r *Request, i int) {
	streams := c.cold
	for k := max(streams.nextPrefetchPart, i+1); k < min(len(r.parts), i+1+aheadParts); k++ {
		p := &r.parts[k]
		n := min(p.Len, int(blockAfter(p.Off)-p.Off)) // the bytes of p in its first block
		f := p.file()
		needsLoading := f != nil && p.Fd != 0 && !l.prober.cachedOrLoading(p.Fd, p.Off, n)
		if needsLoading {
			if queued := l.s.readers.poolFor(f).prefetch(f, p.Off, n); !queued {
				return
			}
		}
		streams.nextPrefetchPart = k + 1
	}
}
