package slab

import (
	"sync"
	"testing"
	"time"
	"unsafe"

	"pgregory.net/rapid"
)

func TestSlabsAreAligned(t *testing.T) {
	p := New(8 << 20)
	defer p.Close()
	for _, c := range []Class{Small, Medium, Large} {
		for range 5 {
			s := p.Get(c)
			if len(s.Bytes()) != c.Bytes() || uintptr(unsafe.Pointer(&s.Bytes()[0]))%Align != 0 {
				t.Errorf("class %d: %d bytes at %p", c, len(s.Bytes()), &s.Bytes()[0])
			}
			s.Release()
		}
	}
}

func TestOldestParkedSlabIsEvictedFirst(t *testing.T) {
	p := New(4 << 20)
	defer p.Close()
	var slabs []*Slab
	var gens []uint32
	for range 4 {
		s := p.Get(Large)
		slabs, gens = append(slabs, s), append(gens, s.Generation())
	}
	for _, s := range slabs {
		p.Park(s)
	}
	if !slabs[0].TryRetain(gens[0]) {
		t.Fatal("parked slab cannot be read")
	}
	// The first is being read, so the second goes.
	got := p.Get(Large)
	if got != slabs[1] {
		t.Error("not the oldest that nobody reads")
	}
	if slabs[1].TryRetain(gens[1]) {
		t.Error("recycled slab passed for the old one")
	}
	if !slabs[2].TryRetain(gens[2]) {
		t.Error("younger slab is gone")
	}
}

func TestGetRefusesBeyondOvercommit(t *testing.T) {
	p := New(4 << 20)
	defer p.Close()
	var held []*Slab
	for {
		s := p.Get(Large)
		if s == nil {
			break
		}
		held = append(held, s)
	}
	if len(held) != 6 {
		t.Errorf("%d MiB for a budget of 4", len(held))
	}
	if s := p.Stats(); s.Refused != 1 || s.InUse != 6<<20 {
		t.Errorf("%+v", s)
	}
	held[0].Release()
	if p.Get(Large) == nil {
		t.Error("refused although there is a free slab")
	}
}

func TestTrimReturnsIdleMemory(t *testing.T) {
	p := New(64 << 20)
	defer p.Close()
	for range 20 {
		p.Park(p.Get(Medium))
	}
	reading := p.Get(Small)
	p.Trim(time.Hour)
	if s := p.Stats(); s.Parked != 20*128<<10 {
		t.Errorf("fresh slabs trimmed: %+v", s)
	}
	p.Trim(0)
	if s := p.Stats(); s.Parked != 0 || s.Mapped != ChunkSize {
		t.Errorf("%+v", s)
	}
	reading.Release()
	p.Trim(0)
	if s := p.Stats(); s.Mapped != 0 {
		t.Errorf("%d bytes mapped", s.Mapped)
	}
}

// Regression: a thousand logs that changed their size class were refused while two thirds of the memory was free.
func TestGetUsesFreeSlabsOfAnotherClass(t *testing.T) {
	p := New(8 << 20)
	defer p.Close()
	var kept, rest []*Slab
	for s := p.Get(Medium); s != nil; s = p.Get(Medium) {
		if len(rest)%3 == 2 && len(kept) <= len(rest)/3 {
			kept = append(kept, s)
		} else {
			rest = append(rest, s)
		}
	}
	for _, s := range rest {
		s.Release()
	}
	for i := range rest {
		s := p.Get(Small)
		if s == nil {
			t.Fatalf("refused after %d slabs, with %d free ones of another class", i, len(rest)-i)
		}
		defer s.Release()
	}
	for _, s := range kept {
		s.Release()
	}
}

// Memory that is released in a pause between two bursts would have to be zeroed again for the second.
func TestTrimKeepsRecentlyUsedMemory(t *testing.T) {
	p := New(64 << 20)
	defer p.Close()
	p.Get(Large).Release()
	for range 3 {
		p.Trim(time.Hour)
	}
	if got := p.Stats().Mapped; got != ChunkSize {
		t.Errorf("%d bytes mapped after a short pause, want %d", got, ChunkSize)
	}
	p.Trim(0)
	if got := p.Stats().Mapped; got != 0 {
		t.Errorf("%d bytes mapped after a long one", got)
	}
}

func TestThePoolReportsWhenReadersHoldMostOfIt(t *testing.T) {
	p := New(8 << 20)
	defer p.Close()
	var read []*Slab
	for range 5 {
		s := p.Get(Large)
		p.Park(s)
		if !s.TryRetain(s.Generation()) {
			t.Fatal("not readable")
		}
		read = append(read, s)
	}
	p.Trim(time.Hour)
	if !p.HeldByReaders() {
		t.Errorf("readers hold %d of %d bytes, and there is room", len(read)*Large.Bytes(), 8<<20)
	}
	for _, s := range read {
		s.Release()
	}
	p.Trim(time.Hour)
	if p.HeldByReaders() {
		t.Error("crowded by readers that are gone")
	}
}

func TestCloseKeepsRetainedSlabsMappedUntilReleased(t *testing.T) {
	p := New(4 << 20)
	s := p.Get(Large)
	gen := s.Generation()
	p.Park(s)
	if !s.TryRetain(gen) {
		t.Fatal("cannot retain")
	}
	p.Close()
	s.Bytes()[0] = 1 // would fault if unmapped
	if p.Get(Small) != nil {
		t.Error("closed pool gives memory")
	}
	s.Release()
	if m := p.Stats().Mapped; m != 0 {
		t.Errorf("%d bytes mapped after the last release", m)
	}
}

func TestDropOfARecycledSlabDoesNothing(t *testing.T) {
	p := New(4 << 20)
	defer p.Close()
	s := p.Get(Large)
	gen := s.Generation()
	p.Park(s)
	p.Drop(s, gen)
	again := p.Get(Large)
	p.Park(again)
	p.Drop(s, gen)
	if p.Stats().Parked != int64(Large.Bytes()) {
		t.Error("another's slab was dropped")
	}
}

// The pool's byte counts stay consistent under any sequence of operations.
func TestMemoryAccountingIsConsistent(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		p := New(8 << 20)
		type held struct {
			s   *Slab
			gen uint32
		}
		var owned, parked, read []held
		take := func(list *[]held, label string) held {
			i := rapid.IntRange(0, len(*list)-1).Draw(rt, label)
			h := (*list)[i]
			*list = append((*list)[:i], (*list)[i+1:]...)
			return h
		}
		rt.Repeat(map[string]func(*rapid.T){
			"get": func(rt *rapid.T) {
				if s := p.Get(Class(rapid.IntRange(0, 2).Draw(rt, "class"))); s != nil {
					owned = append(owned, held{s, s.Generation()})
				}
			},
			"park": func(rt *rapid.T) {
				if len(owned) > 0 {
					h := take(&owned, "slab")
					p.Park(h.s)
					parked = append(parked, h)
				}
			},
			"read": func(rt *rapid.T) {
				if len(parked) > 0 {
					h := parked[rapid.IntRange(0, len(parked)-1).Draw(rt, "slab")]
					if h.s.TryRetain(h.gen) {
						h.s.Bytes()[0]++
						read = append(read, h)
					}
				}
			},
			"release": func(rt *rapid.T) {
				if len(read) > 0 {
					take(&read, "slab").s.Release()
				}
			},
			"drop": func(rt *rapid.T) {
				if len(parked) > 0 {
					h := take(&parked, "slab")
					p.Drop(h.s, h.gen)
				}
			},
			"trim": func(*rapid.T) { p.Trim(0) },
			"": func(rt *rapid.T) {
				s := p.Stats()
				if s.InUse < 0 || s.Parked < 0 || s.InUse > s.Mapped || s.Mapped > 10<<20 || s.Parked > s.InUse {
					rt.Fatalf("%+v", s)
				}
			},
		})
		p.Close()
		for _, h := range append(owned, read...) {
			h.s.Release()
		}
		if s := p.Stats(); s.Mapped != 0 || s.InUse != 0 || p.readerHeldBytes.Load() != 0 {
			rt.Fatalf("left over: %+v, %d bytes held", s, p.readerHeldBytes.Load())
		}
	})
}

// A slab that was reused during a read would deliver the bytes of another topic, as in CVE-2026-35554.
func TestConcurrentReadersSeeTheirGeneration(t *testing.T) {
	p := New(4 << 20)
	defer p.Close()
	type published struct {
		s   *Slab
		gen uint32
		tag byte
	}
	var mu sync.Mutex
	var recent []published
	var readers sync.WaitGroup
	stop := make(chan struct{})
	for range 3 {
		readers.Go(func() {
			for i := 0; ; i++ {
				select {
				case <-stop:
					return
				default:
				}
				mu.Lock()
				var x published
				if len(recent) > 0 {
					x = recent[i%len(recent)]
				}
				mu.Unlock()
				if x.s != nil && x.s.TryRetain(x.gen) {
					if got := x.s.Bytes()[7]; got != x.tag {
						t.Errorf("read %d, expected %d", got, x.tag)
					}
					x.s.Release()
				}
			}
		})
	}
	for i := range 3000 {
		s := p.Get(Class(i % 3))
		if s == nil {
			continue
		}
		s.Bytes()[7] = byte(i)
		mu.Lock()
		recent = append(recent, published{s, s.Generation(), byte(i)})
		if len(recent) > 50 {
			recent = recent[1:]
		}
		mu.Unlock()
		p.Park(s)
	}
	close(stop)
	readers.Wait()
}

func BenchmarkGetAndPark(b *testing.B) {
	p := New(64 << 20)
	defer p.Close()
	b.ReportAllocs()
	for b.Loop() {
		p.Park(p.Get(Large))
	}
}

// Slabs that are being read, however many and however old, do not hide those that are not.
func TestRetainedSlabsDoNotBlockTheEvictionOfOthers(t *testing.T) {
	const held = 200
	p := New(int64((held + 8) * Large.Bytes()))
	defer p.Close()
	park := func(n int) (out []*Slab) {
		for range n {
			s := p.Get(Large)
			if s == nil {
				t.Fatal("no slab")
			}
			out = append(out, s)
		}
		return out
	}
	old, young := park(held), park(8)
	for _, s := range old {
		p.Park(s)
		if !s.TryRetain(s.Generation()) {
			t.Fatal("cannot be retained")
		}
		defer s.Release()
	}
	for _, s := range young {
		p.Park(s)
	}
	for i := range young {
		if s := p.Get(Large); s == nil {
			t.Fatalf("slab %d of 8 that nobody reads is not found", i)
		} else {
			defer s.Release()
		}
	}
	if over := p.Stats().Mapped - p.Stats().Budget; over > 0 {
		t.Errorf("%d bytes over the budget", over)
	}
}

func TestTheHotTailGetsTheWholeBudgetFromTheStart(t *testing.T) {
	const budget = 64 << 20
	p := New(budget)
	defer p.Close()
	for range 2 * budget / Large.Bytes() {
		p.Park(p.Get(Large))
	}
	if s := p.Stats(); s.Parked != budget || s.Mapped != budget {
		t.Errorf("%d bytes readable and %d mapped, want %d", s.Parked, s.Mapped, budget)
	}
}

func TestWritersGetTheWholeBudgetWithoutReaders(t *testing.T) {
	const budget = 64 << 20
	p := New(budget)
	defer p.Close()
	for i := range budget / Large.Bytes() {
		if p.Get(Large) == nil {
			t.Fatalf("refused with %d of %d bytes in use", i*Large.Bytes(), budget)
		}
	}
}

func TestASmallSlabEvictsAtMostOneChunk(t *testing.T) {
	const budget = 64 << 20
	p := New(budget)
	defer p.Close()
	for range budget / Large.Bytes() {
		p.Park(p.Get(Large))
	}
	s := p.Get(Small)
	defer s.Release()
	if kept := p.Stats().Parked; kept < budget-ChunkSize {
		t.Errorf("one slab of %d bytes took %d of what was parked", Small.Bytes(), budget-kept)
	}
}
