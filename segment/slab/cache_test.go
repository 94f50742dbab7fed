package slab

import (
	"bytes"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"millrace/net/runtest"
)

// stored is a parked slab with known content.
type stored struct {
	*Slab
	generation uint32
	seed       byte
}

func content(seed byte, n int) []byte { return bytes.Repeat([]byte{seed}, n) }

func fill(s *Slab, seed byte) stored {
	copy(s.mem, content(seed, len(s.mem)))
	return stored{s, s.Generation(), seed}
}

// store parks cacheable slabs with the given total size.
func store(t *testing.T, p *Pool, c Class, total int) (all []stored) {
	t.Helper()
	for i := range total / c.Bytes() {
		s := p.GetCacheable(c)
		if s == nil {
			t.Fatalf("no slab: %+v", p.Stats())
		}
		all = append(all, fill(s, byte(i+1)))
		p.Park(s)
	}
	return all
}

// readable reports whether the whole slab can be read. Wrong bytes fail the test.
func (s stored) readable(t *testing.T) bool {
	t.Helper()
	mem, ref, ok := s.Read(s.generation, 0, s.class.Bytes())
	if !ok {
		return false
	}
	defer ref.Release()
	if !bytes.Equal(mem, content(s.seed, len(mem))) {
		t.Error("a read returned wrong bytes")
	}
	return true
}

func countReadable(t *testing.T, all []stored) (n int) {
	t.Helper()
	for _, s := range all {
		if s.readable(t) {
			n++
		}
	}
	return n
}

func withCache(t *testing.T, chunks int64) *Pool {
	p := NewWithCache(2*ChunkSize, NewCache(chunks*ChunkSize))
	t.Cleanup(p.Close)
	return p
}

func wantReadable(t *testing.T, p *Pool, all []stored) {
	t.Helper()
	if n := countReadable(t, all); n != len(all) {
		t.Errorf("%d of %d slabs are readable: %+v", n, len(all), p.Stats())
	}
}

func TestTheCacheKeepsTheNewestDataBeyondTheBudget(t *testing.T) {
	for c := range numClasses {
		p := withCache(t, 4)
		all := store(t, p, c, 12*ChunkSize)
		wantReadable(t, p, all[len(all)/2:])
		if n := countReadable(t, all[:len(all)/2]); n != 0 {
			t.Errorf("class %d: %d slabs beyond the cache's size", c, n)
		}
		if s := p.Stats(); s.Mapped > s.Budget || s.Cached > 4*ChunkSize || p.cache.lentBytes.Load() != 0 {
			t.Errorf("class %d: %+v, %d bytes lent", c, s, p.cache.lentBytes.Load())
		}
	}
}

func TestNewDataOfOnePoolDisplacesOldDataOfAnother(t *testing.T) {
	idle := withCache(t, 8)
	busy := NewWithCache(2*ChunkSize, idle.cache)
	old := store(t, idle, Large, 10*ChunkSize)
	recent := store(t, busy, Large, 8*ChunkSize)
	wantReadable(t, busy, recent)
	if idle.CachedBytes() != 2*ChunkSize || busy.CachedBytes() != 6*ChunkSize {
		t.Errorf("the idle pool has %+v, and the busy one %+v", idle.Stats(), busy.Stats())
	}

	busy.Close()
	wantReadable(t, idle, old[12:])
	if size, _ := idle.cache.Size(); size != 2*ChunkSize {
		t.Errorf("the cache has %d bytes after one pool has closed", size)
	}
}

func TestPoolsThatShareACacheGiveReadersRightBytesOrNone(t *testing.T) {
	cache := NewCache(4 * ChunkSize)
	var pools sync.WaitGroup
	for c := range numClasses {
		pools.Go(func() {
			p := NewWithCache(2*ChunkSize, cache)
			defer p.Close()
			for range 4 {
				for i, s := range store(t, p, c, 4*ChunkSize) {
					s.readable(t)
					if i%3 == 0 {
						p.Drop(s.Slab, s.generation)
					}
				}
			}
		})
	}
	pools.Wait()
	if size, _ := cache.Size(); size != 0 || cache.lentBytes.Load() != 0 {
		t.Errorf("%d bytes are cached and %d lent after all pools have closed", size, cache.lentBytes.Load())
	}
}

func TestOtherDataNeitherEntersNorEvictsTheCache(t *testing.T) {
	p := withCache(t, 4)
	cached := store(t, p, Large, 4*ChunkSize)
	for range 100 {
		p.Park(p.Get(Large))
	}
	wantReadable(t, p, cached)
}

func TestReadersGetRightBytesOrNoneWhileTheCacheChanges(t *testing.T) {
	for c := range numClasses {
		p := withCache(t, 8)
		all := store(t, p, c, 10*ChunkSize)
		var readers sync.WaitGroup
		for range 2 {
			readers.Go(func() {
				for range 200 {
					all[rand.N(len(all))].readable(t)
				}
			})
		}
		for chunks := int64(8); chunks > 0; chunks-- {
			p.cache.SetLimit(chunks * ChunkSize)
			store(t, p, c, ChunkSize)
		}
		readers.Wait()
	}
}

func TestARangeThatIsBeingReadOutlastsItsEviction(t *testing.T) {
	p := withCache(t, 2)
	s := store(t, p, Large, 4*ChunkSize)[1]
	mem, ref, _ := s.Read(s.generation, 0, Large.Bytes())
	store(t, p, Large, 8*ChunkSize)
	p.Close()
	if !bytes.Equal(mem, content(s.seed, Large.Bytes())) {
		t.Error("the bytes have changed under their reader")
	}
	ref.Release()
}

func TestReadersHoldOnlyAPartOfTheCache(t *testing.T) {
	for c := range numClasses {
		p := withCache(t, 8)
		held := 0
		for _, s := range store(t, p, c, 10*ChunkSize)[:8*ChunkSize/c.Bytes()] {
			if mem, ref, ok := s.Read(s.generation, 0, c.Bytes()); ok {
				held += len(mem)
				defer ref.Release()
			}
		}
		if int64(held) > LendableBytes(8*ChunkSize) || !p.CacheHeldByReaders() {
			t.Errorf("class %d: readers hold %d bytes", c, held)
		}
		store(t, p, c, 4*ChunkSize)
	}
}

func TestALowerLimitFreesTheOldestDataAtOnce(t *testing.T) {
	p := withCache(t, 8)
	all := store(t, p, Large, 10*ChunkSize)
	p.cache.SetLimit(2 * ChunkSize)
	wantReadable(t, p, all[12:])
	if n := countReadable(t, all[:12]); n != 0 || p.CachedBytes() != 2*ChunkSize {
		t.Errorf("%d old slabs are readable: %+v", n, p.Stats())
	}
	p.cache.SetLimit(0)
	store(t, p, Large, 4*ChunkSize)
	if p.CachedBytes() != 0 {
		t.Errorf("with a limit of 0: %+v", p.Stats())
	}
	p.cache.SetLimit(9 * ChunkSize)
	store(t, p, Large, 12*ChunkSize)
	if p.CachedBytes() != 9*ChunkSize {
		t.Errorf("with a limit above the first size: %+v", p.Stats())
	}
}

func TestAnIdlePoolCachesItsDataAndThenReturnsAllMemory(t *testing.T) {
	p := withCache(t, 8)
	all := store(t, p, Small, 3*ChunkSize/2)
	p.trim(time.Now().Add(time.Minute), time.Minute)
	wantReadable(t, p, all)
	if s := p.Stats(); s.Mapped != 0 {
		t.Errorf("after a minute: %+v", s)
	}
	p.trim(time.Now().Add(cacheTimeout), time.Minute)
	if s := p.Stats(); s.Cached != 0 || countReadable(t, all) != 0 {
		t.Errorf("after the timeout: %+v", s)
	}
}

func TestTheMemoryOfDroppedDataIsReusedFirst(t *testing.T) {
	p := withCache(t, 16)
	all := store(t, p, Large, 8*ChunkSize)
	for _, s := range all[4:12] {
		p.Drop(s.Slab, s.generation)
		p.Drop(s.Slab, s.generation)
	}
	store(t, p, Large, 4*ChunkSize)
	wantReadable(t, p, all[:4])
	if s := p.Stats(); s.Cached > 6*ChunkSize || countReadable(t, all[4:12]) != 0 {
		t.Errorf("%+v", s)
	}
}

func TestTheMemoryOfDroppedDataIsReturnedSoon(t *testing.T) {
	p := withCache(t, 16)
	all := store(t, p, Large, 8*ChunkSize)
	for _, s := range all[4:12] {
		p.Drop(s.Slab, s.generation)
	}
	p.cache.trim(time.Now().Add(emptyTimeout))
	wantReadable(t, p, all[:4])
	if got := p.CachedBytes(); got != 2*ChunkSize {
		t.Errorf("the cache has %d bytes", got)
	}
}

func TestDataBesideTheSlabOfAnIdleLogIsKept(t *testing.T) {
	storeBesideIdleSlab(t, 8)
}

func TestDataBesideTheSlabOfAnIdleLogIsKept_Long(t *testing.T) {
	runtest.SkipUnlessLong(t)
	storeBesideIdleSlab(t, 64)
}

func storeBesideIdleSlab(t *testing.T, cacheChunks int) {
	for c := range numClasses {
		p := NewWithCache(16*ChunkSize, NewCache(int64(cacheChunks)*ChunkSize))
		idle := p.GetCacheable(c)
		all := store(t, p, c, cacheChunks*ChunkSize)
		wantReadable(t, p, all)
		idle.Release()
		p.Close()
		if p.skippedBytes != 0 {
			t.Errorf("class %d: %d bytes still count as skipped", c, p.skippedBytes)
		}
	}
}

func TestAChunkThatALogOrAReaderHoldsDoesNotStopAppends(t *testing.T) {
	p := withCache(t, 4)
	owned := fill(p.GetCacheable(Medium), 7)
	all := store(t, p, Medium, 2*ChunkSize-Medium.Bytes())
	read := all[len(all)-1]
	_, ref, _ := read.Read(read.generation, 0, 1)
	store(t, p, Medium, 8*ChunkSize)
	if !owned.readable(t) || !read.readable(t) || p.Stats().Mapped > 2*ChunkSize {
		t.Errorf("%+v", p.Stats())
	}
	ref.Release()
	owned.Release()
}
