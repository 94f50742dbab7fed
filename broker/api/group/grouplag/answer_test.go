package grouplag

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/group"
	"millrace/broker/base/extension/counts"
	"millrace/broker/base/extension/lagtime"
	"millrace/broker/base/metrics/condition"
)

func TestTimingsAreToldOnlyForWhatTheCallerMayDescribe(t *testing.T) {
	c := newCluster(t, reading(group.ClassicType, group.PartitionOffset{Offset: 40, CommitMs: 53_000}))
	c.counted = map[counts.Question]int64{{Topic: "t", Offset: 40}: 30} // the other leader does not count
	m, q := c.monitor(t), lagtime.Query{Groups: []string{"g"}, Partitions: true}
	without := func(denied string) []lagtime.Group {
		return m.timings(q, func(_ kmsg.ACLOperation, _ kmsg.ACLResourceType, name string) bool { return name != denied })
	}
	want := lagtime.Timing{LagSeconds: 30, LagAtLeast: true, LastCommitSeconds: 7}
	if got := without(""); len(got) != 1 || got[0].Timing != want || len(got[0].Partitions) != 1 {
		t.Errorf("%+v, want %+v", got, want)
	}
	for _, denied := range []string{"g", "t"} {
		if got := without(denied); got != nil {
			t.Errorf("without a right on %s: %+v", denied, got)
		}
	}
}

func TestAStuckGroupIsAWarningEvenAfterItsMembersHaveLeft(t *testing.T) {
	m := newCluster(t, reading(group.ClassicType, group.PartitionOffset{Offset: 40})).monitor(t)
	topic := &m.Groups()[0].Topics[0]
	for _, c := range []struct {
		subscribed  bool
		stuck, want int
	}{{true, 0, 0}, {true, 2, 1}, {false, 0, 0}, {false, 2, 1}} {
		topic.subscribed, topic.timing = c.subscribed, lagtime.Timing{StuckPartitions: c.stuck, LastCommitSeconds: 130}
		var l condition.List
		m.Check(&l)
		if len(l) != c.want || c.want > 0 && (l[0].Subject != "g" || l[0].Topic != "t") {
			t.Errorf("%+v: %+v", c, l)
		}
	}
}
