package streams

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// rekeyAndJoin repartitions "clicks", and joins the result with "users" in a subtopology that has a store.
func rekeyAndJoin() []Subtopology {
	return []Subtopology{
		{SubtopologyID: "0", SourceTopics: []string{"clicks"}, RepartitionSinkTopics: []string{"rekeyed"}},
		{
			SubtopologyID: "1", SourceTopics: []string{"users"},
			RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: "rekeyed"}},
			StateChangelogTopics:    []kmsg.TopicInfo{{Topic: "store", ReplicationFactor: 2, Configs: []kmsg.TopicInfoConfig{{Key: "cleanup.policy", Value: "compact"}}}},
			CopartitionGroups:       []CopartitionGroup{{SourceTopics: []int16{0}, RepartitionSourceTopics: []int16{0}}},
		},
	}
}

type topicSizes map[string]int32

func (ts topicSizes) count(topic string) (int32, bool) { return ts[topic], ts[topic] > 0 }

func TestLayoutOfATopology(t *testing.T) {
	sources := topicSizes{"clicks": 8, "users": 3}
	for _, c := range []struct {
		name   string
		change func(subs []Subtopology)
		topics topicSizes
		want   string
	}{
		{"missing sources", nil, topicSizes{}, "1 Source topics clicks, users are missing."},
		{"a joined topic gets the size of the source topic", nil, sources, "3 rekeyed=3 store=3"},
		{"a topic that is not joined gets the size of its writer", func(s []Subtopology) { s[1].CopartitionGroups = nil }, sources, "3 rekeyed=8 store=8"},
		{"the writer may come last", func(s []Subtopology) {
			s[0].SubtopologyID, s[1].SourceTopics, s[1].CopartitionGroups = "10", nil, nil
		}, sources, "3 rekeyed=8 store=8"},
		{"a loop", func(s []Subtopology) {
			s[0].RepartitionSourceTopics, s[1].RepartitionSinkTopics = []kmsg.TopicInfo{{Topic: "back"}}, []string{"back"}
		}, sources, "3 back=8 rekeyed=3 store=3"},
		{"a fixed size", func(s []Subtopology) { s[1].RepartitionSourceTopics[0].NumPartitions, s[1].CopartitionGroups = 5, nil }, sources, "3 rekeyed=5 store=5"},
		{"a fixed size that cannot be joined", func(s []Subtopology) { s[1].RepartitionSourceTopics[0].NumPartitions = 5 }, sources,
			"2 These topics must have the same number of partitions: rekeyed=5, users=3."},
		{"one internal topic exists", nil, topicSizes{"clicks": 8, "users": 3, "rekeyed": 3}, "3 store=3"},
		{"a source topic has grown", nil, topicSizes{"clicks": 8, "users": 4, "rekeyed": 3, "store": 3}, "2 Topic rekeyed has 3 partitions, but the topology needs 4."},
		{"too many tasks", nil, topicSizes{"clicks": maxTasks, "users": 1}, "2 The topology has 50001 tasks, and the limit is 50000."},
		{"too many inputs", func(s []Subtopology) { s[0].SourceTopics = slices.Repeat([]string{"clicks"}, 100) }, topicSizes{"clicks": 1000, "users": 1},
			"2 The topology reads 100002 partitions, and the limit is 100000."},
		{"ready", nil, topicSizes{"clicks": 8, "users": 3, "rekeyed": 3, "store": 3}, "tasks map[0:8 1:3]"},
	} {
		subs := rekeyAndJoin()
		if c.change != nil {
			c.change(subs)
		}
		topology := NewTopology(0, subs)
		if err := topology.Validate(); err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		l := topology.Configure(c.topics.count)
		got := fmt.Sprint("tasks ", l.taskCounts)
		if l.Missing != nil {
			got = fmt.Sprint(l.Problem.StatusCode)
			for _, m := range l.Missing {
				got += fmt.Sprintf(" %s=%d", m.Topic, m.NumPartitions)
			}
		} else if l.Problem != nil {
			got = fmt.Sprint(l.Problem.StatusCode, " ", l.Problem.StatusDetail)
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestInvalidTopologiesAreRefused(t *testing.T) {
	for want, change := range map[string]func(subs []Subtopology){
		"the same ID":                     func(s []Subtopology) { s[1].SubtopologyID = "0" },
		"ID is longer":                    func(s []Subtopology) { s[1].SubtopologyID = strings.Repeat("x", 65) },
		"names more than":                 func(s []Subtopology) { s[0].SourceTopics = make([]string, maxTopicNames) },
		"has no source topics":            func(s []Subtopology) { s[0].SourceTopics = nil },
		"must not have a partition count": func(s []Subtopology) { s[1].StateChangelogTopics[0].NumPartitions = 3 },
		"the partition count -1":          func(s []Subtopology) { s[1].RepartitionSourceTopics[0].NumPartitions = -1 },
		"that it does not read":           func(s []Subtopology) { s[1].CopartitionGroups[0].SourceTopics[0] = 1 },
		"no source topic leads to it":     func(s []Subtopology) { s[0].RepartitionSinkTopics = nil },
	} {
		subs := rekeyAndJoin()
		change(subs)
		if err := NewTopology(0, subs).Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}
