package quota

import (
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"millrace/broker/meta"
	"millrace/broker/meta/metatest"
)

var start = time.Unix(1_000_000, 0)

// bench is a Limiter with Millrace's default configs, and the metadata that it follows.
type bench struct {
	*Limiter
	t     *testing.T
	store *meta.Store
}

func newBench(t *testing.T, props map[string]string) *bench {
	store, _ := metatest.Open(t, props)
	b := &bench{NewLimiter(store.Image().Config.Quotas, func(Throttle) {}), t, store}
	b.Update(store.Image())
	return b
}

// entity parses a list such as "user=alice client-id=*", in which * is the default.
func entity(text string) (e meta.QuotaEntity) {
	for part := range strings.FieldsSeq(text) {
		entityType, name, _ := strings.Cut(part, "=")
		*e.Part(entityType) = meta.NewQuotaName(&name)
		if name == "*" {
			*e.Part(entityType) = meta.NewQuotaName(nil)
		}
	}
	return e
}

// set removes the quota if rate is 0.
func (b *bench) set(e string, kind Kind, rate float64) {
	b.t.Helper()
	err := b.store.Commit(func(*meta.Image) ([]meta.Change, error) {
		return []meta.Change{&meta.ClientQuotaRecord{Entity: entity(e), Key: kind.String(), Value: rate, Remove: rate == 0}}, nil
	})
	if err != nil {
		b.t.Fatal(err)
	}
	b.Update(b.store.Image())
}

func wantWait(t *testing.T, what string, got, want time.Duration) {
	t.Helper()
	if (got - want).Abs() > time.Microsecond {
		t.Errorf("%s: the wait is %v, want %v", what, got, want)
	}
}

func TestTheMostSpecificEntityGivesTheRateAndSaysWhoSharesIt(t *testing.T) {
	b := newBench(t, nil)
	order := []struct {
		entity                   string
		otherUser, otherClientID bool // shares the bucket
	}{
		{"user=alice client-id=app", false, false},
		{"user=alice client-id=*", false, false},
		{"user=alice", false, true},
		{"user=* client-id=app", false, false},
		{"user=* client-id=*", false, false},
		{"user=*", false, true},
		{"client-id=app", true, false},
		{"client-id=*", true, false},
	}
	for i, o := range order {
		b.set(o.entity, Produce, float64(i+1))
	}
	b.set("user=alice client-id=app", Consume, 1) // hides no quota of another kind
	for i, o := range order {
		got := b.Account(nil, "alice", "app").produce
		if got.rate != float64(i+1) || (b.Account(nil, "bob", "app").produce == got) != o.otherUser ||
			(b.Account(nil, "alice", "other").produce == got) != o.otherClientID {
			t.Errorf("with %s as the most specific entity, the limit is %+v", o.entity, got)
		}
		b.set(o.entity, Produce, 0)
	}
	wantWait(t, "without a quota", b.Account(nil, "alice", "app").Produced(start, 1<<30), 0)
}

func TestAClientWithoutAnIDGetsTheDefault(t *testing.T) {
	b := newBench(t, nil)
	b.set("client-id=*", Produce, 1000)
	wantWait(t, "1,500 bytes", b.Account(nil, "alice", "").Produced(start, 1500), time.Second)
}

// The connections of one user send as fast as their waits allow, for ten seconds.
func TestGreedyClientsGetTheirRateEvenlyAndWithoutLongWaits(t *testing.T) {
	const rate, duration, roundTrip = 10e6, 10 * time.Second, 100 * time.Microsecond
	produce := func(size int) func(*Account, time.Time) (int, time.Duration) {
		return func(a *Account, now time.Time) (int, time.Duration) { return size, a.Produced(now, size) }
	}
	fetch := func(size int) func(*Account, time.Time) (int, time.Duration) {
		return func(a *Account, now time.Time) (int, time.Duration) {
			n := min(size, a.MaxBytes(now))
			return n, a.Charge(now, n)
		}
	}
	b := newBench(t, nil)
	b.set("user=*", Produce, rate)
	b.set("user=*", Consume, rate)
	for _, c := range []struct {
		name        string
		connections int
		request     func(*Account, time.Time) (int, time.Duration)
	}{
		{"small batches", 1, produce(16 << 10)}, {"large batches", 1, produce(1 << 20)}, {"producers", 4, produce(512 << 10)},
		{"small fetches", 1, fetch(64 << 10)}, {"huge fetches", 1, fetch(50 << 20)}, {"consumers", 4, fetch(512 << 10)},
	} {
		accounts, next, got := make([]*Account, c.connections), make([]time.Duration, c.connections), make([]int, c.connections)
		total, longest := 0, time.Duration(0)
		for i := 0; next[i] < duration; i = slices.Index(next, slices.Min(next)) {
			accounts[i] = b.Account(accounts[i], c.name, strconv.Itoa(i))
			n, wait := c.request(accounts[i], start.Add(next[i]))
			next[i] += wait + roundTrip*time.Duration(i+1)
			got[i], total, longest = got[i]+n, total+n, max(longest, wait)
		}
		share := float64(total) / (rate * duration.Seconds())
		if share < 1 || share > 1.1 || longest > 300*time.Millisecond || float64(slices.Min(got)) < 0.8*float64(slices.Max(got)) {
			t.Errorf("%s: %.3f of the quota, waits of up to %v, bytes by connection %v", c.name, share, longest, got)
		}
	}
}

func TestAFetchInDebtGetsRecordsOnlyAfterItsOwnWait(t *testing.T) {
	b := newBench(t, nil)
	b.set("user=u", Consume, 1000)
	first, second := b.Account(nil, "u", ""), b.Account(nil, "u", "")
	wantWait(t, "the first fetch", first.Charge(start, 1500), time.Second)
	if pipelined, other := first.MaxBytes(start), second.MaxBytes(start); pipelined != 0 || other != 0 {
		t.Errorf("in debt, the connections may fetch %d and %d bytes", pipelined, other)
	}
	wantWait(t, "the empty fetch", second.Charge(start, 0), time.Second)
	later := start.Add(time.Second)
	first.Charge(later, 1000)
	if second.MaxBytes(later) == 0 {
		t.Error("a connection that has waited gets no records")
	}
}

func TestADebtIsBoundedAndIsPaidAtTheNewRate(t *testing.T) {
	b := newBench(t, nil)
	b.set("user=u", Produce, 100)
	a := b.Account(nil, "u", "")
	wantWait(t, "1 MB at 100 B/s", a.Produced(start, 1e6), maxWait)
	b.set("user=u", Produce, 30_000)
	wantWait(t, "after the change", b.Account(a, "u", "").Produced(start, 0), time.Second)
	b.set("user=u", RequestTime, math.Inf(1))
	a = b.Account(a, "u", "")
	a.Worked(start, start.Add(time.Second))
	wantWait(t, "an infinite quota", a.RequestWait(start.Add(time.Second)), 0)
}

func TestRequestTimeIsPaidInWaitsOfAtMostASecond(t *testing.T) {
	b := newBench(t, nil)
	b.set("user=u", RequestTime, 2) // a burst is 10 ms
	a := b.Account(nil, "u", "")
	a.Worked(start.Add(-14*time.Millisecond), start)
	wantWait(t, "4 ms over", a.RequestWait(start), 200*time.Millisecond)
	a.Worked(start.Add(-time.Minute), start) // counts as 50 ms
	wantWait(t, "54 ms over", a.RequestWait(start), time.Second)
	wantWait(t, "two seconds later", a.RequestWait(start.Add(2*time.Second)), 700*time.Millisecond)
}

func TestAFloodOfClientIDsTakesBoundedMemoryAndKeepsActiveClientsThrottled(t *testing.T) {
	b := newBench(t, nil)
	b.set("client-id=*", Produce, 1000)
	active := b.Account(nil, "u", "active")
	active.Produced(start, 10_500)
	for i := range 3 * maxBuckets {
		b.Account(nil, "u", strconv.Itoa(i)).Produced(start, 1000)
		if i%1000 == 0 {
			wantWait(t, "the active client", active.Produced(start, 0), 10*time.Second)
		}
	}
	if n := b.ledgers[Produce].len(); n != maxBuckets {
		t.Errorf("%d buckets after the flood", n)
	}
	for i := range maxBuckets {
		b.Account(nil, "u", fmt.Sprint("later", i)).Produced(start.Add(time.Minute+time.Duration(i)*time.Second), 1)
	}
	if n := b.ledgers[Produce].len(); n > 2 {
		t.Errorf("%d buckets for one client at a time", n)
	}
}

func TestRequestsWithinTheirQuotasAllocateNothing(t *testing.T) {
	b := newBench(t, nil)
	for _, kind := range []Kind{Produce, Consume, RequestTime} {
		b.set("user=limited", kind, 1e12)
	}
	for _, user := range []string{"limited", "free"} {
		a := b.Account(nil, user, "app")
		if n := testing.AllocsPerRun(100, func() {
			a = b.Account(a, user, "app")
			a.RequestWait(start)
			a.Produced(start, 1000)
			a.Charge(start, min(1000, a.MaxBytes(start)))
			a.Worked(start, start)
		}); n != 0 {
			t.Errorf("%v allocations for the user %s", n, user)
		}
	}
}

func TestStrictMutationsAreRefusedInDebtAndOthersWait(t *testing.T) {
	b := newBench(t, nil)
	b.set("user=*", Mutation, 10) // a burst is 110 partitions
	set := b.store.Image().Quotas()
	strict := b.Mutations(set, "new", "", true)
	if !strict.Admit(start, 130) || strict.ThrottleMs(start) != 0 {
		t.Error("the topic that exceeds the burst is refused or throttled")
	}
	strict = b.Mutations(set, "new", "", true)
	if strict.Admit(start, 1) || strict.ThrottleMs(start.Add(500*time.Millisecond)) != 1500 {
		t.Error("a topic is admitted in debt, or the throttle is not what is left of the wait")
	}
	if !b.Mutations(set, "new", "", true).Admit(start.Add(2*time.Second), 1) {
		t.Error("the refused topic was charged")
	}
	old := b.Mutations(set, "old", "", false)
	if !old.Admit(start, 130) || !old.Admit(start, 10) || old.ThrottleMs(start) != 3000 {
		t.Error("a permissive quota refuses a topic, or does not throttle for all of them")
	}
}

func TestConnectionsOverTheRateOfTheirAddressAreRefusedAndOthersWait(t *testing.T) {
	b := newBench(t, map[string]string{"max.connection.creation.rate": "10", "quota.window.num": "1"})
	b.set("ip=*", AddressConnects, 1)
	b.set("ip=0:0:0:0:0:0:0:1", AddressConnects, 100)
	connect := func(address string, n int) (admitted int, wait time.Duration) {
		for range n {
			if w, ok := b.Connect(start, netip.MustParseAddr(address)); ok {
				admitted, wait = admitted+1, w
			}
		}
		return admitted, wait
	}
	for _, address := range []string{"10.0.0.1", "10.0.0.2"} {
		if n, wait := connect(address, 1000); n != 2 || wait != 0 {
			t.Errorf("%s opened %d connections, and waited %v", address, n, wait)
		}
	}
	n, wait := connect("::1", 11)
	wantWait(t, "the broker's 15th connection", wait, 500*time.Millisecond)
	if n != 11 {
		t.Errorf("an address with a rate of its own opened %d connections", n)
	}
	if _, ok := b.Connect(start.Add(time.Second), netip.MustParseAddr("10.0.0.1")); !ok {
		t.Error("the refused connections were charged")
	}
}

func TestABucketKeepsOnlyTheBeginningOfALongClientID(t *testing.T) {
	_, kept := entityPart(meta.QuotaDefault, strings.Repeat("x", 32_000))
	if len(kept) > maxOwnerBytes {
		t.Errorf("%d bytes are kept", len(kept))
	}
}

func TestAListenerHasItsOwnConnectionRate(t *testing.T) {
	b := newBench(t, map[string]string{
		"listeners": "PLAINTEXT://localhost:9092", "listener.name.plaintext.max.connection.creation.rate": "10", "quota.window.num": "1",
	})
	var wait time.Duration
	for range 15 {
		wait = b.ConnectTo(start, "PLAINTEXT")
		wantWait(t, "another listener", b.ConnectTo(start, "OTHER"), 0)
	}
	wantWait(t, "five connections over the rate", wait, 500*time.Millisecond)
}
