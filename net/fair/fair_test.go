package fair

import (
	"context"
	"math"
	"math/rand/v2"
	"runtime"
	"testing"
)

var (
	alice, bob = User{"User:alice", true}, User{"User:bob", true}
	near, far  = User{Name: "10.0.0.1"}, User{Name: "10.0.0.2"}
)

// fill takes units one at a time until it is refused.
func fill(l *Limit, u User, size int64) Verdict {
	for {
		v := l.Take(u, 1, size)
		if v != Granted {
			return v
		}
	}
}

func TestAUserGetsThreeQuartersOfWhatOthersLeave(t *testing.T) {
	var l Limit
	if v := fill(&l, alice, 1600); v != OverShare || l.Held(alice) != 1200 {
		t.Fatalf("the first user holds %d with verdict %d", l.Held(alice), v)
	}
	if v := fill(&l, bob, 1600); v != OverShare || l.Held(bob) != 300 {
		t.Fatalf("the second user holds %d with verdict %d", l.Held(bob), v)
	}
	if v := l.Take(alice, 1, math.MaxInt64); v != Granted {
		t.Fatalf("verdict %d without a limit", v)
	}
}

func TestALoneAddressGetsTheWholeLimitAndDoesNotLockOthersOut(t *testing.T) {
	var l Limit
	if v := fill(&l, near, 1600); v != Exhausted || l.Held(near) != 1600 {
		t.Fatalf("the first address holds %d with verdict %d", l.Held(near), v)
	}
	fill(&l, far, 1600)
	if l.Held(far) != 300 {
		t.Fatalf("the second address holds %d", l.Held(far))
	}
}

func TestALimitIsExceededByAtMostAQuarter(t *testing.T) {
	users := []User{alice, bob, near, far, {Name: "10.0.0.3"}, Node}
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		size, model := 1+r.Int64N(200), map[User]int64{}
		var l Limit
		for range 2000 {
			u, n := users[r.IntN(len(users))], 1+r.Int64N(20)
			switch {
			case r.IntN(3) == 0:
				n = min(n, model[u])
				l.Release(u, n)
				model[u] -= n
			case l.Take(u, n, size) == Granted:
				model[u] += n
			}
			if l.Held(u) != model[u] || l.Total() > size+size/4 {
				t.Fatalf("seed %d: %v holds %d, want %d; total %d of %d", seed, u, l.Held(u), model[u], l.Total(), size)
			}
		}
	}
}

// enqueue starts an Acquire and returns when it waits. The user is sent on served when it has its unit.
func enqueue(ctx context.Context, s *Semaphore, u User, served chan<- User) {
	_, before := s.Usage()
	go func() {
		if s.Acquire(ctx, u, 1) == nil {
			served <- u
		}
	}()
	for waiting := before; waiting == before; _, waiting = s.Usage() {
		runtime.Gosched()
	}
}

func TestAUserDoesNotWaitForTheBacklogOfAnother(t *testing.T) {
	s, served := NewSemaphore(2, 2), make(chan User, 16)
	if !s.TryAcquire(alice, 2) {
		t.Fatal("a lone user cannot take all units")
	}
	for range 10 {
		enqueue(t.Context(), s, alice, served)
	}
	enqueue(t.Context(), s, bob, served)
	s.Release(alice, 1)
	if u := <-served; u != bob {
		t.Fatalf("%v was served first", u)
	}
}

func TestAUserAtItsShareDoesNotDelayOthers(t *testing.T) {
	s, served := NewSemaphore(4, 3), make(chan User, 1)
	s.TryAcquire(alice, 100)
	ctx, cancel := context.WithCancel(t.Context())
	enqueue(ctx, s, alice, served)
	if !s.TryAcquire(bob, 1) {
		t.Fatal("the free unit is refused to another user")
	}
	cancel()
	for _, waiting := s.Usage(); waiting > 0; _, waiting = s.Usage() {
		runtime.Gosched()
	}
	s.Release(alice, 100)
	if taken, _ := s.Usage(); taken != 1 {
		t.Fatalf("%d units are taken, want 1", taken)
	}
}

func TestASemaphoreDoesNotAllocateUnlessItWaits(t *testing.T) {
	s, ctx := NewSemaphore(2, 2), t.Context()
	allocs := testing.AllocsPerRun(100, func() {
		_ = s.Acquire(ctx, alice, 1)
		s.Release(alice, 1)
	})
	if allocs != 0 {
		t.Fatalf("%v allocations", allocs)
	}
}

func TestTwoUsersWhoNeverReleaseLeaveTheReserveToAThird(t *testing.T) {
	for _, size := range []int64{16, 64, 1000} {
		s := NewSemaphoreWithReserve(size)
		for _, u := range []User{alice, bob, alice} {
			for n := size; n > 0; n-- {
				s.TryAcquire(u, n)
			}
		}
		go s.Acquire(t.Context(), bob, size/2)
		for waiting := 0; waiting == 0; _, waiting = s.Usage() {
			runtime.Gosched()
		}
		if !s.TryAcquire(near, size/16) || s.held[alice] != size*3/4 {
			t.Errorf("of %d units, the users hold %v", size, s.held)
		}
	}
}
