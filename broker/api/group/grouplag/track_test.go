package grouplag

import (
	"testing"

	"millrace/broker/base/extension/lagtime"
)

// follow observes a partition every two seconds, and returns its last description.
func follow(seconds int64, at func(second int64) observation) (out lagtime.Partition) {
	var t track
	for second := int64(0); second <= seconds; second += 2 {
		o := at(second)
		o.nowMs, out = 1000*second, lagtime.Partition{}
		t.observe(o)
		t.fillProgress(o, min(o.lag, 1)*minBehindMs, &out)
	}
	return out
}

func TestWhichPartitionsAreStuck(t *testing.T) {
	consumer := func(committed, end int64, present bool) observation {
		return observation{committed: committed, end: end, lag: end - max(committed, 0), hasConsumer: present, head: head{offset: max(committed, 0)}}
	}
	worker := func(h head) observation {
		return observation{share: true, committed: Unknown, lag: 5, hasConsumer: true, head: h}
	}
	for name, c := range map[string]struct {
		stuck bool
		at    func(s int64) observation
	}{
		"the same offset again":       {true, func(int64) observation { return consumer(5, 9, true) }},
		"an idle topic":               {false, func(int64) observation { return consumer(9, 9, true) }},
		"a record after a long pause": {false, func(s int64) observation { return consumer(9, 9+s/1100, true) }},
		"a slow consumer":             {false, func(s int64) observation { return consumer(s/100, 1000, true) }},
		"no consumer":                 {false, func(int64) observation { return consumer(5, 9, false) }},
		"a consumer that just began":  {false, func(s int64) observation { return consumer(5, 9, s > 1100) }},
		"a consumer that restarts":    {true, func(s int64) observation { return consumer(5, 9, s%300 < 45) }},
		"a consumer that was stopped": {false, func(s int64) observation { return consumer(5, 9, s < 300) }},
		"a reset":                     {false, func(s int64) observation { return consumer(5-s/1100, 9, true) }},
		"a start at the end":          {false, func(int64) observation { return consumer(Unknown, 9, true) }},
		"no commit for new records":   {true, func(s int64) observation { return consumer(Unknown, 9+s, true) }},
		"retention passes the group": {true, func(s int64) observation {
			return observation{committed: 5, end: 9 + s, lag: 4, hasConsumer: true, head: head{offset: 5 + s}}
		}},
		"workers that finish nothing": {true, func(int64) observation { return worker(head{hasReadyRecords: true}) }},
		"workers on later records":    {false, func(int64) observation { return worker(head{hasReadyRecords: true, acceptRate: 1}) }},
		"only a back-off":             {false, func(int64) observation { return worker(head{}) }},
	} {
		if got := follow(1200, c.at); (got.Stuck != nil) != c.stuck {
			t.Errorf("%s: stuck is %+v", name, got.Stuck)
		}
	}
}

func TestTheTimeToCatchUpFollowsTheTrendOfTheLag(t *testing.T) {
	for produced, want := range map[int64]lagtime.Timing{10: {ReadRate: 30, CatchUpSeconds: 200}, 30: {ReadRate: 30, NotCatchingUp: true}} {
		got := follow(300, func(s int64) observation { return observation{committed: 30 * s, lag: 10_000 + (produced-30)*s} })
		if got.Timing != want {
			t.Errorf("with %d new records a second: %+v", produced, got.Timing)
		}
	}
}

func TestATimestampIsBelievedOnlyWithinWhatWasSeen(t *testing.T) {
	a := arrivals{}.add(10, 0).add(10, 50_000).add(20, 52_000).add(20, 100_000)
	const year = 365 * 86_400_000
	for _, c := range []struct {
		offset, byTimestamp, want int64
		atLeast                   bool
	}{{15, 49_000, 49_000, false}, {15, year, 50_000, false}, {15, 0, 48_000, false}, {5, year, year, false}, {5, 0, 100_000, true}, {20, year, 0, false}} {
		if got, atLeast := a.age(c.offset, c.byTimestamp, false, 100_000); got != c.want || atLeast != c.atLeast {
			t.Errorf("%+v: %d, %v", c, got, atLeast)
		}
	}
	if a = a.add(3, 102_000); len(a) != 1 {
		t.Errorf("after a truncation: %v", a)
	}
}

func TestArrivalsStayFewAndRoughlyRight(t *testing.T) {
	var a arrivals
	const rounds = 300_000 // a week
	for i := range int64(rounds + 1) {
		a = a.add(i, 2000*i)
	}
	for back := int64(5); back < rounds; back *= 2 {
		least, _ := a.age(rounds-back, 0, false, 2000*rounds)
		if len(a) > maxSightings || least > 2000*back || least < 2000*back/3 {
			t.Errorf("%d sightings give %d ms for %d", len(a), least, 2000*back)
		}
	}
}

func TestANewCoordinatorGivesNoTrendUntilItKnowsWhetherAGroupIsStuck(t *testing.T) {
	hung := func(s int64) observation { return observation{committed: 5, end: 9 + s, lag: 4 + s, hasConsumer: true} }
	if got := follow(100, hung); got.Timing != (lagtime.Timing{}) {
		t.Errorf("before it is stuck: %+v", got.Timing)
	}
	if got := follow(130, hung); got.Stuck == nil {
		t.Errorf("not stuck: %+v", got.Timing)
	}
}
