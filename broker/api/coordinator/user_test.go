package coordinator

import (
	"runtime"
	"slices"
	"sync"
	"testing"

	"millrace/net/fair"
)

var alice, mallory = fair.User{Name: "User:alice", Authenticated: true}, fair.User{Name: "User:mallory", Authenticated: true}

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
