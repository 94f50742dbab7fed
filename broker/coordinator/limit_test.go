package coordinator

import (
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"millrace/net/fair"
)

var alice, mallory = fair.User{Name: "User:alice", Authenticated: true}, fair.User{Name: "User:mallory", Authenticated: true}

func TestARefusalNamesTheLimitAndIsLoggedOnce(t *testing.T) {
	var out strings.Builder
	l := Limit{Name: "some.limit", Size: 100, Logger: slog.New(slog.NewTextHandler(&out, nil))}
	var own, other Holding
	l.Set(&own, Holding{mallory, 60})
	l.Set(&other, Holding{alice, 20})
	for range 3 {
		err := l.Grow(&other, mallory, 1, 0)
		if err == nil || !strings.Contains(err.Error(), "some.limit") || l.Held(alice) != 20 || l.Held(mallory) != 60 {
			t.Fatalf("%v; the users hold %d and %d", err, l.Held(alice), l.Held(mallory))
		}
	}
	if strings.Count(out.String(), "user=User:mallory") != 1 {
		t.Errorf("log: %s", &out)
	}
}

func TestUsersTakeTurnsAtAShard(t *testing.T) {
	sh := newShard(nil, 0, 1)
	var served []fair.User
	var all sync.WaitGroup
	sh.Lock()
	for i, u := range append(slices.Repeat([]fair.User{mallory}, 10), alice) {
		all.Go(func() {
			sh.LockFor(u)
			defer sh.Unlock()
			served = append(served, u)
		})
		for taken, waiting := sh.turn.Usage(); int(taken)+waiting <= i; taken, waiting = sh.turn.Usage() {
			runtime.Gosched()
		}
	}
	sh.Unlock()
	all.Wait()
	if i := slices.Index(served, alice); i > 2 {
		t.Errorf("%d requests of another user were served first", i)
	}
}

func FuzzDecodeUser(f *testing.F) {
	f.Add(EncodeUser(alice))
	f.Fuzz(func(t *testing.T, b []byte) {
		if u := DecodeUser(b); DecodeUser(EncodeUser(u)) != u {
			t.Fatal(u)
		}
	})
}
