package status

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

func TestOnlyTheBusiestTopicsThatExistAreFollowed(t *testing.T) {
	var h topicHistories
	at, deleted := time.Unix(1000, 0), ""
	interval := func(traffic map[string]amounts) {
		h.add(traffic)
		h.endInterval(at, func(name string) bool { return name != deleted })
		at = at.Add(TopicInterval)
	}
	many := map[string]amounts{}
	for i := range maxFollowedTopics {
		many[fmt.Sprint(i)] = amounts{bytesIn: 300}
	}
	interval(many)
	busy := map[string]amounts{"busy": {1000, 2000, 10, 20}, "quiet": {bytesIn: 1}}
	interval(busy)
	interval(busy)
	q := TopicQuery{History: time.Hour}
	got := h.report("busy", q)
	if got.From != 1000 || got.To != 1020 || !slices.Equal(got.Points, []TopicPoint{{1020, 100, 200, 1, 2}}) || h.followed["busy"].total.bytesIn != 2000 {
		t.Errorf("the busy topic: %+v", got)
	}
	if len(h.followed) != maxFollowedTopics || !h.report("quiet", q).Omitted {
		t.Errorf("%d topics are followed; the quiet one: %+v", len(h.followed), h.report("quiet", q))
	}
	deleted = "busy"
	interval(nil)
	if h.followed["busy"] != nil {
		t.Error("a deleted topic keeps its series")
	}
}
