package cache

import (
	"context"
	"slices"
	"sync"

	"millrace/broker/feature/tier/format"
)

// spanBytes is the size of the requests for a reader that keeps going. A store bills each request, and may read a whole block of
// several megabytes to answer it.
const spanBytes = 8 << 20

// maxSpanChunks bounds a span of small chunks, each of which has a goroutine while it is loading.
const maxSpanChunks = 16

// span is adjacent chunks of one object that are downloaded with one request.
type span struct {
	name string
	// whole covers the chunks. They are added only until Cache.mu is first released.
	whole  format.Chunk
	chunks int

	once   sync.Once
	sealer format.Sealer
	data   []byte
	err    error
}

func (s *span) continuesWith(chunk format.Chunk) bool {
	w := s.whole
	return 0 < s.chunks && s.chunks < maxSpanChunks && w.Position+w.Bytes == chunk.Position && w.Position/spanBytes == chunk.Position/spanBytes
}

func (s *span) add(chunk format.Chunk) {
	if s.chunks == 0 {
		s.whole.Position = chunk.Position
	}
	s.whole.Bytes += chunk.Bytes
	s.chunks++
}

// download returns a chunk of a span as it is stored, in memory of its own. It is called without c.mu.
func (c *Cache) download(ctx context.Context, s *span, chunk format.Chunk) (format.Sealer, []byte, error) {
	c.mu.Lock()
	whole := s.whole
	c.mu.Unlock()
	s.once.Do(func() { s.sealer, s.data, s.err = c.bucket.GetChunk(ctx, s.name, whole) })
	if s.err != nil || whole.Bytes == chunk.Bytes {
		return s.sealer, s.data, s.err
	}
	from, size := chunk.Position-whole.Position, int64(len(s.data)) // a truncated object gives less
	return s.sealer, slices.Clone(s.data[min(from, size):min(from+chunk.Bytes, size)]), nil
}
