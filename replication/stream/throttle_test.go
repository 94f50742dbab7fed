package stream

import (
	"testing"
	"time"

	"millrace/net/runtest"
	"millrace/replication/isr"
)

func TestThrottledSubscriptionsShareTheirRates(t *testing.T) {
	const mib = 1 << 20
	for name, c := range map[string]struct {
		throttle Throttle
		want     int // MiB in ten seconds, to two followers
	}{
		"leader":   {Throttle{LeaderRate: 20 * mib, FollowerRate: Unlimited}, 200},
		"follower": {Throttle{LeaderRate: Unlimited, FollowerRate: 3 * mib}, 60},
		"both":     {Throttle{LeaderRate: 4 * mib, FollowerRate: 3 * mib}, 40},
		"stopped":  {Throttle{LeaderRate: 0, FollowerRate: Unlimited}, 0},
	} {
		all, start, sent := budgets{byKey: map[budgetKey]*budget{}}, time.Now(), 0
		var due [10]time.Duration
		for now := time.Duration(0); now < 10*time.Second; now += time.Millisecond {
			for i := range due {
				if due[i] > now {
					continue
				}
				paid, wait := all.chargeFullFrame(start.Add(now), isr.BrokerID(i%2), c.throttle)
				due[i] = now + wait
				if wait == 0 {
					all.chargeActualBytes(paid, frameBytes/2)
					sent += frameBytes / 2
				}
			}
		}
		if got := sent / mib; got > c.want+1 || got < c.want*9/10 {
			t.Errorf("%s: %d MiB were sent, want %d", name, got, c.want)
		}
	}
}

// addBehind adds a partition whose follower is several frames behind, and subscribes.
func (p *pair) addBehind(index int, throttle *Throttle) (*testLeader, *testFollower) {
	l, f := p.add(index)
	l.throttle.Store(throttle)
	for range 4 {
		l.append(noise(frameBytes))
	}
	f.onAppend = f.keep
	f.subscribe()
	return l, f
}

func TestAThrottledSubscriptionDelaysNoOther(t *testing.T) {
	p := newPair(t, "none")
	p.follower.limits.catchUpWindow = frameBytes
	slow, slowFollower := p.addBehind(0, &Throttle{LeaderRate: 0, FollowerRate: Unlimited})
	p.awaitCopy(p.addBehind(1, nil))
	if end := slowFollower.lastMessage().EndOffset; end != 0 {
		t.Fatalf("the throttled follower has reached offset %d", end)
	}
	slow.throttle.Store(nil)
	p.awaitCopy(slow, slowFollower)
}

func TestAppendsDoNotCountAgainstAThrottleOfTheBacklog(t *testing.T) {
	p := newPair(t, "none")
	l, f := p.addBehind(0, &Throttle{LeaderRate: 1, FollowerRate: 1, BacklogOnly: true})
	for end := int64(1); end < 6; end++ {
		runtest.Until(t, time.Minute, "one more frame arrives", func() bool { return f.lastMessage().EndOffset == end })
		l.append(noise(frameBytes))
	}
}
