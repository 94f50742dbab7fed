package cost

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/fair"
)

var (
	alice, bob, carol = fair.User{Name: "alice"}, fair.User{Name: "bob"}, fair.User{Name: "carol"}
	largest           = Size{Bytes: maxRequestBytes, Items: 250_000}
)

// served starts n requests of a user that never end, and returns how many have got all their memory.
func served(ctx context.Context, b *Budget, u fair.User, bound Bound, s Size, n int) int {
	done := make(chan struct{}, n)
	for range n {
		go func() {
			ticket, err := b.Admit(ctx, u, bound, s, true)
			if err == nil && (bound.Work != Lists || ticket.Reserve()) {
				done <- struct{}{}
			}
		}()
	}
	synctest.Wait()
	return len(done)
}

func TestTwoUsersWhoHoldAllTheyCanLeaveRoomForAThird(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, disconnect := context.WithCancel(t.Context())
		b := NewBudget(1 << 30)
		for _, c := range []struct {
			bound Bound
			size  Size
		}{{Partitions.That(Waits), largest}, {Partitions, largest}, {Filter.That(Lists), Size{Bytes: 2}}} {
			for _, u := range []fair.User{alice, bob, carol} {
				if n := served(ctx, b, u, c.bound, c.size, 20); n != 1 {
					t.Errorf("work %d: %d requests of %s run, want 1", c.bound.Work, n, u)
				}
			}
		}
		if n := served(ctx, b, alice, Partitions, Size{Bytes: 4000, Items: 100}, 20); n != 20 {
			t.Errorf("%d of 20 small requests run", n)
		}
		disconnect()
		synctest.Wait()
		if _, waiting := b.Usage(); waiting != 0 {
			t.Errorf("%d requests of closed connections wait", waiting)
		}
	})
}

func TestUnsentResponsesDelayOnlyTheirUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, lists := NewBudget(1<<30), Filter.That(Lists)
		first, _ := b.Admit(t.Context(), alice, lists, Size{}, true)
		first.Reserve()
		sent := first.Keep(40 << 20)
		first.Release()
		if served(t.Context(), b, alice, lists, Size{}, 1) != 0 || served(t.Context(), b, bob, lists, Size{}, 1) != 1 {
			t.Error("want alice to wait, and bob to be served")
		}
		sent()
		synctest.Wait()
		if bytes, waiting := b.Usage(); waiting != 0 || bytes != 2*64<<20 {
			t.Errorf("%d bytes are held and %d requests wait, want two responses being built", bytes, waiting)
		}
	})
}

func TestAHandlerIsStoppedAtTheLimitOfItsResponse(t *testing.T) {
	b := NewBudget(1 << 30)
	ticket, _ := b.Admit(t.Context(), alice, Entities, Size{}, true)
	group, added := kmsg.DescribeGroupsResponseGroup{Group: strings.Repeat("g", 1<<20)}, 0
	for added < 1000 && TicketOf(ticket.Context()).Add(&group) {
		added++
	}
	if _, e := ticket.Check(new(kmsg.DescribeGroupsResponse)); added != 63 || e == nil || *e != (Excess{ResponseBytes, 64 << 20}) {
		t.Errorf("%d groups of 1 MiB were added, with the result %v", added, e)
	}
	ticket.Release()
	if bytes, _ := b.Usage(); bytes != 0 {
		t.Errorf("%d bytes are still held", bytes)
	}
}
