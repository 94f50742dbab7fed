package clock

import (
	"math/rand/v2"
	"testing"
	"time"
)

const (
	second = int64(1000)
	minute = 60 * second
	hour   = 60 * minute
	day    = 24 * hour
)

// machine is a node in a simulation. Its methods take the true time.
type machine struct {
	state
	bootMs, errorMs int64
}

const simulationStart = int64(1_700_000_000_000)

func (m *machine) read(nowMs int64) reading { return reading{nowMs + m.errorMs, nowMs - m.bootMs} }

// lags returns how far the cluster's time and the time of expiry are behind the true time.
func (m *machine) lags(nowMs int64) (timeMs, expiryMs int64) {
	r := m.read(nowMs)
	m.advance(r)
	t := m.times(r)
	return nowMs - r.wallMs - t.offsetMs, nowMs - t.expiryMs(r.wallMs)
}

// reboot restarts the machine at nowMs, after it has been off since offMs.
func (m *machine) reboot(offMs, nowMs, upMs int64) {
	r := m.read(offMs)
	last := saved{UpMs: r.upMs, TimeMs: m.base(r) + r.upMs, State: m.state}.lastRun()
	m.bootMs = nowMs - upMs
	m.state = afterBoot(last, m.read(nowMs))
}

// single returns a single node that has been up for a day.
func single() *machine {
	m := &machine{bootMs: simulationStart - day}
	m.standAlone(simulationStart)
	return m
}

func (m *machine) standAlone(nowMs int64) {
	r := m.read(nowMs)
	m.accept(Verdict{Basis: unopposed}, r.upMs, r)
}

// One clock takes random errors, while messages are slow or lost, the controller changes, and machines reboot.
func TestOneWrongClockMisleadsNoNode(t *testing.T) {
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		nodes, nowMs := make([]*machine, 2+random.IntN(4)), simulationStart
		for i := range nodes {
			nodes[i] = &machine{bootMs: nowMs - day - random.Int64N(day)}
		}
		wrong, controller, votes := nodes[random.IntN(len(nodes))], 0, poll{}
		errors := []int64{0, 30 * second, -30 * second, hour, -hour, 10 * day, -10 * day, 4000 * day, -4000 * day}
		if len(nodes) > 2 { // two nodes without a past cannot tell which is right
			wrong.errorMs = errors[random.IntN(len(errors))]
		}
		for round := range 400 {
			switch event := random.IntN(40); {
			case round < 20:
			case event < 2:
				wrong.errorMs = errors[random.IntN(len(errors))]
			case event == 2:
				controller, votes = random.IntN(len(nodes)), poll{}
			case event == 3:
				nowMs += random.Int64N(2 * hour) // without a controller
			case event == 4 && wrong.Basis != undecided:
				wrong.reboot(nowMs, nowMs, second)
				votes = poll{}
			}
			nowMs += 250
			for _, i := range random.Perm(len(nodes)) {
				if round%3 != 0 && random.IntN(4) == 0 {
					continue
				}
				e := Electorate{Self: int32(controller), Size: len(nodes), Session: 1500 * time.Millisecond}
				n, c := nodes[i], nodes[controller]
				sent := n.read(nowMs)
				n.advance(sent)
				report := n.report(sent)
				nowMs += random.Int64N(20)
				c.advance(c.read(nowMs))
				v := c.compare(&votes, int32(i), report, e, c.read(nowMs))
				nowMs += random.Int64N(20)
				n.accept(v, sent.upMs, n.read(nowMs))
			}
			for i, n := range nodes {
				timeLag, expiryLag := n.lags(nowMs)
				if n.Basis == undecided && round == 19 || n.Basis != undecided && distance(timeLag, 0) > second || expiryLag < -second {
					t.Fatalf("seed %d, round %d, node %d: the time is %d ms behind and expiry %d ms: %+v", seed, round, i, timeLag, expiryLag, n)
				}
			}
		}
	}
}

func TestASingleNodeAcceptsAJumpSlowly(t *testing.T) {
	const years = 10 * 365 * day
	m, nowMs := single(), simulationStart
	for _, step := range []struct {
		what               string
		passes, jump       int64
		timeLag, expiryLag int64 // behind the wall clock
	}{
		{"a small correction", hour, 900, 0, 0},
		{"a jump ahead", 0, years, years, years},
		{"its correction", 14 * minute, -years, 0, 0},
		{"a jump back", 0, -hour, -hour, 0},
		{"its correction", 14 * minute, hour, 0, 0},
		{"another jump ahead", 0, years, years, years},
		{"a further one", 14 * minute, day, years + day, years + day},
		{"15 minutes after the first", minute, 0, years + day, years + day},
		{"15 minutes after the second", 14 * minute, 0, 0, years + day},
		{"almost a day later", day - 1, 0, 0, years + day},
		{"a day later", 1, 0, 0, 0},
		{"a jump back", 0, -day, -day, 0},
		{"15 minutes later", 15 * minute, 0, 0, 0},
	} {
		nowMs, m.errorMs = nowMs+step.passes, m.errorMs+step.jump
		timeLag, expiryLag := m.lags(nowMs)
		if timeLag += m.errorMs; timeLag != step.timeLag || expiryLag+m.errorMs != step.expiryLag {
			t.Fatalf("%s: the time is %d ms behind and expiry %d ms", step.what, timeLag, expiryLag+m.errorMs)
		}
	}
}

func TestAfterABootALongGapIsDistrusted(t *testing.T) {
	for _, c := range []struct{ offMs, expiryLag int64 }{{5 * second, 0}, {day / 2, 0}, {1000 * day, 1000 * day}} {
		m, nowMs := single(), simulationStart+c.offMs
		m.reboot(simulationStart, nowMs, minute)
		if _, expiryLag := m.lags(nowMs); expiryLag != nowMs {
			t.Errorf("off for %d ms: data expires before the first verdict", c.offMs)
		}
		m.standAlone(nowMs)
		if timeLag, _ := m.lags(nowMs + 14*minute); timeLag != c.expiryLag || (m.status(m.read(nowMs+14*minute)).Trust == Wrong) != (timeLag > 0) {
			t.Errorf("off for %d ms: the time is %d ms behind after 14 minutes: %+v", c.offMs, timeLag, m.state)
		}
		nowMs += jumpProbationMs
		if timeLag, expiryLag := m.lags(nowMs); timeLag != 0 || expiryLag != c.expiryLag {
			t.Errorf("off for %d ms: the time is %d ms behind and expiry %d ms", c.offMs, timeLag, expiryLag)
		}
		if _, expiryLag := m.lags(nowMs + day); expiryLag != 0 {
			t.Errorf("off for %d ms: expiry is %d ms behind a day later", c.offMs, expiryLag)
		}
	}
}

func TestACorrectionSoonAfterABootIsAcceptedAtOnce(t *testing.T) {
	for _, errorMs := range []int64{-4000 * day, -hour, 4000 * day} {
		m, nowMs := single(), simulationStart+hour
		m.errorMs = errorMs
		m.Reference, m.Wrong = m.bootMs, true // the error appears only with the boot
		m.reboot(simulationStart, nowMs, minute)
		m.standAlone(nowMs)
		if timeLag, _ := m.lags(nowMs); timeLag > hour {
			t.Errorf("error %d ms: the time is before that of the last run", errorMs)
		}
		m.errorMs = 0
		if timeLag, expiryLag := m.lags(nowMs + minute); timeLag != 0 || expiryLag < 0 {
			t.Errorf("error %d ms: the time is %d ms behind and expiry %d ms", errorMs, timeLag, expiryLag)
		}
	}
}

func TestNewRecordsExpireDuringProbation(t *testing.T) {
	m, bootMs := single(), simulationStart+3*day
	m.reboot(simulationStart, bootMs, minute)
	m.standAlone(bootMs)
	bootMs += jumpProbationMs
	m.lags(bootMs)
	r := m.read(bootMs + 10*minute)
	m.advance(r)
	times := m.times(r)
	for timestamp, want := range map[int64]int64{simulationStart - minute: 26 * minute, bootMs + minute: 9 * minute, r.wallMs + day: -day} {
		if got := times.ageMs(timestamp, r.wallMs); got != want {
			t.Errorf("a record is %d ms old, want %d", got, want)
		}
	}
}

// A machine that boots each day must not keep everything for ever. Time that only its clock vouches for does not count.
func TestOnlyObservedTimeCountsTowardsProbation(t *testing.T) {
	m, nowMs := single(), simulationStart
	for i, run := range []struct {
		offMs    int64
		accepted bool
	}{{3 * day, false}, {365 * day, false}, {8 * hour, false}, {8 * hour, true}} {
		m.reboot(nowMs, nowMs+run.offMs, minute)
		nowMs += run.offMs
		m.standAlone(nowMs)
		nowMs += jumpProbationMs
		if _, expiryLag := m.lags(nowMs); (expiryLag == 0) != run.accepted {
			t.Errorf("boot %d: expiry is %d ms behind", i, expiryLag)
		}
		nowMs += 16 * hour
		m.lags(nowMs)
	}
}

func TestAFaultyTimeServerDeletesNothingForADay(t *testing.T) {
	m, nowMs := single(), simulationStart
	m.errorMs = 10 * day
	r := m.read(nowMs)
	m.accept(Verdict{Basis: majority, TimeMs: r.wallMs}, r.upMs, r)
	if _, expiryLag := m.lags(nowMs + day - 1); expiryLag != 0 {
		t.Errorf("expiry is %d ms ahead", -expiryLag)
	}
}
