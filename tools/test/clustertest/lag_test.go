package clustertest

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/client/queues"
)

func TestMeasuringTheLagOfAShareGroupWritesNothing(t *testing.T) {
	t.Parallel()
	g := startShareGroup(t, nil)
	g.awaitAssignment("member", 0, 0, 1)
	pages := func(path string) (all string) {
		for _, n := range g.c.Brokers {
			_, text := n.Get(path)
			all += text
		}
		return all
	}
	stateEnd := func() string {
		ends := regexp.MustCompile(`partition_end_offset\{partition="0",topic="__share_group_state"\} \d+`)
		return slices.Max(ends.FindAllString(pages("/metrics/partitions"), -1))
	}
	before := stateEnd()
	if err := g.c.Client().ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	g.c.Await("the lag is measured", func() bool { return strings.Contains(pages("/metrics"), `lag_records{group="g",topic="t"} 1`) })
	if after := stateEnd(); after != before {
		t.Errorf("%s became %s", before, after)
	}
}

func TestRecordsThatAreOnlyInTheStoreKeepTheirAge(t *testing.T) {
	c := startTiered(t, Options{Single: true})
	c.CreateTopic("t", [][]int32{{1}}, tiered()...)
	client, written := c.Client(), time.Now().Add(-2*time.Hour)
	must(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Timestamp: written}, &kgo.Record{Topic: "t", Timestamp: written}).FirstErr())
	c.awaitOnlyRemote("t")
	var offsets kadm.Offsets
	offsets.AddOffset("t", 0, 1, -1)
	c.Await("the offset is committed", func() bool { return kadm.NewClient(client).CommitAllOffsets(t.Context(), "g", offsets) == nil })

	var seconds int
	c.Await("the lag is measured", func() bool {
		_, page := c.Node(1).Get("/metrics")
		match := regexp.MustCompile(`lag_seconds\{group="g",topic="t"\} (\d+)`).FindStringSubmatch(page)
		if match != nil {
			seconds, _ = strconv.Atoi(match[1]) // they are digits
		}
		return match != nil
	})
	if seconds < 3600 {
		t.Errorf("the group is %d seconds behind", seconds)
	}
	if jobs, err := queues.Counts(t.Context(), client, "t", "workers"); err != nil || jobs.OldestAge() < time.Hour || !jobs.AgeAtLeast {
		t.Errorf("got the jobs %+v and the error %v", jobs, err)
	}
}
