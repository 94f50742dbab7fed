package status

import (
	"slices"
	"sync"
	"sync/atomic"
)

// Traffic counts the bytes and records of the topics that are in use. An idle topic has no entry, so the cost of a sample does
// not grow with the number of topics. The zero Traffic is ready for use by any goroutine.
type Traffic struct {
	topics sync.Map // of *topicCounters, by name
}

type topicCounters struct{ bytesIn, bytesOut, recordsIn atomic.Int64 }

// Produced counts a batch that a producer has appended.
func (t *Traffic) Produced(topic string, records, bytes int) {
	c := t.counters(topic)
	c.bytesIn.Add(int64(bytes))
	c.recordsIn.Add(int64(records))
}

// Consumed counts the bytes of batches that are sent to a consumer.
func (t *Traffic) Consumed(topic string, bytes int) { t.counters(topic).bytesOut.Add(int64(bytes)) }

func (t *Traffic) counters(topic string) *topicCounters {
	c, ok := t.topics.Load(topic)
	if !ok {
		c, _ = t.topics.LoadOrStore(topic, new(topicCounters))
	}
	return c.(*topicCounters)
}

// take returns the rates since the last call, the busiest topic first, and forgets the topics that had no traffic. A batch that
// arrives just while its topic is forgotten is not counted, which spares the event loops a lock.
func (t *Traffic) take(seconds float64) (topics []Topic) {
	t.topics.Range(func(name, value any) bool {
		c := value.(*topicCounters)
		rate := func(n *atomic.Int64) float64 { return round(float64(n.Swap(0)) / seconds) }
		if topic := (Topic{name.(string), rate(&c.bytesIn), rate(&c.bytesOut), rate(&c.recordsIn)}); topic.BytesIn+topic.BytesOut > 0 {
			topics = append(topics, topic)
		} else {
			t.topics.Delete(name)
		}
		return true
	})
	slices.SortFunc(topics, busiestFirst)
	return topics
}
