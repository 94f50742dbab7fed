package replica

import (
	"fmt"
	"slices"
	"testing"

	"millrace/broker/meta"
	"millrace/replication"
)

func TestARunnerReportsOnlyTheTopicsThatHaveChanged(t *testing.T) {
	c := newCluster(t, 2, 1)
	b := c.brokers[1]
	var got []string
	note := func(event string, p *replication.Partition) *replication.Partition {
		got = append(got, fmt.Sprint(event, p.TopicID[0]))
		return p
	}
	runner := NewRunner(b.Manager, Tasks[*replication.Partition]{
		Wanted: func(t *meta.Topic) bool { return t.Name != "unwanted" },
		Start:  func(_ *meta.Topic, p *replication.Partition) *replication.Partition { return note("present ", p) },
		Update: func(_ *meta.Topic, p *replication.Partition) { note("updated ", p) },
		Stop:   func(p *replication.Partition) { note("gone ", p) },
	})
	expect := func(im *meta.Image, want ...string) {
		t.Helper()
		b.AwaitLogs(t.Context())
		got = nil
		runner.Advance(im)
		for _, p := range runner.All() {
			if runner.Find(p) != p {
				t.Fatalf("the task of %s is not found", p)
			}
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
	// create returns when the log dir is recorded, which is the last change to the topic.
	create := func(name string, id meta.ID, before ...meta.Change) {
		c.commit(append(before, topicRecords(name, id, 1)...)...)
		c.await("the log dir to be recorded", func() bool {
			return !b.Applied().TopicByID(id).Partitions[0].Directory(1).IsZero()
		})
	}
	create("a", meta.ID{1})
	create("unwanted", meta.ID{2})
	expect(b.Image(), "present 1")
	expect(b.Image())

	older := b.Image()
	create("b", meta.ID{3})
	expect(older)
	expect(b.Image(), "present 3")

	create("a", meta.ID{4}, &meta.RemoveTopicRecord{ID: meta.ID{1}})
	expect(b.Image(), "gone 1", "present 4")

	// The Runner's image may also be ahead of the Manager's.
	records := topicRecords("c", meta.ID{5}, 1)
	newer, err := b.Image().With(records)
	c.check(err)
	expect(newer)
	c.commit(records...)
	expect(newer, "present 5")
}
