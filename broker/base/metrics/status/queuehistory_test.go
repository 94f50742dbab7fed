package status

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

func TestOnlySomeQueuesThatExistAndHaveHadJobsKeepAHistory(t *testing.T) {
	var h QueueHistories
	at, q := time.Unix(1000, 0), TopicQuery{History: time.Hour}
	exists := func(name string) bool { return name != "0" }
	many := map[string]QueuePoint{"empty": {}}
	for i := range maxFollowedTopics {
		many[fmt.Sprint(i)] = QueuePoint{Ready: 3}
	}
	h.Record(at, many, exists)
	if got := h.Report("further", q); !got.Omitted {
		t.Errorf("a queue beyond the limit: %+v", got)
	}
	h.Record(at.Add(TopicInterval), map[string]QueuePoint{"1": {Locked: 1}}, exists)
	if got := h.Report("1", q); got.From != 1000 || got.To != 1010 || !slices.Equal(got.Points, []QueuePoint{{Time: 1000, Ready: 3}, {Time: 1010, Locked: 1}}) {
		t.Errorf("a queue with jobs: %+v", got)
	}
	if got := h.Report("0", q); len(got.Points) > 0 {
		t.Errorf("a deleted queue: %+v", got)
	}
	h.Record(at.Add(Retention+TopicInterval), nil, exists)
	if len(h.points) > 0 {
		t.Errorf("%d histories outlast the retention", len(h.points))
	}
}
