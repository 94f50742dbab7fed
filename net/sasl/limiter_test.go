package sasl

import (
	"context"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyANodesOwnAddressIsNeverRefused(t *testing.T) {
	l := NewLimiter()
	try := func(from string, result error) error {
		return l.Attempt(FromNode(t.Context(), netip.MustParseAddr(from)), "node", func() error { return result })
	}
	for range 2 { // also after the guesses
		if err := try("2001:db8::1", nil); err != nil {
			t.Fatalf("the node is refused: %v", err)
		}
		for guesses := 0; !Retriable(try("2001:db8::2", &Failure{Reason: reasonWrongPassword})); guesses++ {
			if guesses > 20 {
				t.Fatal("another machine of the subnet can guess the node's password without a limit")
			}
		}
	}
}

func TestAClientWithAnOldPasswordOnlyDelaysOthersAtItsAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, began := NewLimiter(), time.Now()
		ctx := FromClient(t.Context(), netip.MustParseAddr("192.0.2.1"))
		go func() {
			for guesses := 0; ctx.Err() == nil; {
				_ = l.await(ctx, "app", func() error { guesses++; return &Failure{Reason: reasonWrongPassword} })
				if guesses > 10+int(time.Since(began).Seconds())/6 {
					t.Errorf("%d guesses in %v", guesses, time.Since(began))
					return
				}
			}
		}()
		admitted := 0
		for range 20 {
			synctest.Wait()
			login, cancel := context.WithTimeout(ctx, 10*time.Second) // as the server's
			if l.await(login, "app", func() error { return nil }) == nil {
				admitted++
			}
			cancel()
		}
		if admitted < 10 {
			t.Errorf("%d of 20 logins with the right password succeed", admitted)
		}
	})
}

func TestAGuessCountsAlthoughItsSenderCancelsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, guesses := NewLimiter(), 0
		for range 20 {
			_ = l.Attempt(t.Context(), "app", func() error { guesses++; return &Failure{Reason: reasonCanceled} })
		}
		if guesses != 10 {
			t.Errorf("%d guesses are checked, want 10", guesses)
		}
	})
}

func TestGuessesFromANodesAddressAreLimitedAndDoNotLockItOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, began := NewLimiter(), time.Now()
		ctx := FromNode(t.Context(), netip.MustParseAddr("192.0.2.1"))
		_ = l.Attempt(ctx, "node", func() error { return nil })
		for range 255 {
			go l.Attempt(ctx, "node", func() error { return &Failure{Reason: reasonWrongPassword} })
		}
		synctest.Wait()
		err := l.Attempt(ctx, "node", func() error { return nil })
		if took := time.Since(began); err != nil || took < 3*time.Second || took > 4*time.Second {
			t.Errorf("after 255 guesses the node's login takes %v and gives %v", took, err)
		}
	})
}
