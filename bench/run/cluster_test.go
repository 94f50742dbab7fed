package main

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"millrace/bench/load/result"
)

func TestClusterProduceVerdict(t *testing.T) {
	for name, tc := range map[string]struct {
		own, disk float64
		errors    int64
		want      string
	}{
		"twice Kafka's":                      {own: 200, disk: 2000, want: "met"},
		"less, although the disk has room":   {own: 199, disk: 2000, want: "MISSED"},
		"the disk's share of the RF 1 rate":  {own: 121, disk: 500, want: "met"},
		"below the share of the RF 1 rate":   {own: 119, disk: 500, want: "MISSED"},
		"records that could not be verified": {own: 200, disk: 2000, errors: 1, want: "-"},
	} {
		o, err := parseOptions([]string{"cluster", "--scenarios", "produce"})
		if err != nil {
			t.Fatal(err)
		}
		produced := func(peer, setting string, mbPerS float64, errors int64) row {
			return row{Scenario: "produce", Setting: setting, Peer: peer, Phase: result.Phase{Phase: "produce", Partitions: 1, MBPerS: mbPerS, Errors: errors}}
		}
		var out bytes.Buffer
		o.print(&out, &rows{diskMBPerS: tc.disk, all: []row{
			produced(rival, "", 100, 0), produced(ours, unreplicated, 450, 0), produced(ours, "", tc.own, tc.errors),
		}})
		_, rest, _ := strings.Cut(out.String(), "produce, 1 partition, MB/s")
		if line, _, _ := strings.Cut(rest, "\n"); !strings.HasSuffix(line, " "+tc.want) {
			t.Errorf("%s: want %s in\n%s", name, tc.want, &out)
		}
	}
}

func TestALimitedLinkIsSharedByTheConnectionsOfOneNode(t *testing.T) {
	l, now := &limitedLink{bytesPerS: 1000, busy: map[int32]time.Time{}}, time.Now()
	for i, step := range []struct {
		node int32
		at   time.Duration
		want time.Duration
	}{{1, 0, time.Second}, {1, 0, 2 * time.Second}, {2, 0, time.Second}, {1, time.Hour, time.Second}} {
		if got := l.reserve(step.node, 1000, now.Add(step.at)); got != step.want-linkBurst {
			t.Errorf("step %d takes %v, want %v", i, got, step.want-linkBurst)
		}
	}
}

func TestClusterVerdictsBesideAnEarlierBuild(t *testing.T) {
	for _, tc := range []struct {
		mbPerS, gapMs float64
		want          bool
	}{{91, 299, true}, {89, 301, false}} {
		o, err := parseOptions([]string{"cluster", "--before", "earlier"})
		if err != nil {
			t.Fatal(err)
		}
		measured := func(peer string, mbPerS, gapMs float64) []row {
			p := result.Phase{Phase: "produce", Partitions: 1, MBPerS: mbPerS, LongestGapMs: gapMs}
			return []row{{Scenario: "produce", Peer: peer, Phase: p}, {Scenario: "kill", Setting: leaderOnly, Peer: peer, Phase: p}}
		}
		verdicts := judge(o.suite, &rows{all: append(measured(ours, tc.mbPerS, tc.gapMs), measured(oursBefore, 100, 50)...)})
		if len(verdicts) != 2 || verdicts[0].met != tc.want || verdicts[1].met != tc.want {
			t.Errorf("%g MB/s and a gap of %g ms: got %+v, want two verdicts with met=%v", tc.mbPerS, tc.gapMs, verdicts, tc.want)
		}
	}
}
