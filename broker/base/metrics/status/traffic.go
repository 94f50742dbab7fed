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

	mu      sync.Mutex
	tallies []namedTally // those with bytes
}

// Tally holds what was produced to one topic since the last sample. Its owner keeps it with the topic, which saves a
// look-up for each batch. The zero Tally is ready for use.
type Tally struct{ bytes, records atomic.Int64 }

type namedTally struct {
	topic string
	*Tally
}

type topicCounters struct{ bytesIn, bytesOut, recordsIn, recordsOut atomic.Int64 }

// amounts is the traffic of a topic in some period.
type amounts struct{ bytesIn, bytesOut, recordsIn, recordsOut int64 }

func (a amounts) bytes() int64 { return a.bytesIn + a.bytesOut }

func (a amounts) plus(o amounts) amounts {
	return amounts{a.bytesIn + o.bytesIn, a.bytesOut + o.bytesOut, a.recordsIn + o.recordsIn, a.recordsOut + o.recordsOut}
}

// Produced counts a batch that a producer has appended. bytes must be positive.
func (t *Traffic) Produced(topic string, tally *Tally, records, bytes int) {
	tally.records.Add(int64(records))
	if first := tally.bytes.Add(int64(bytes)) == int64(bytes); first {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.tallies = append(t.tallies, namedTally{topic, tally})
	}
}

// collectTallies empties the tallies into the counters of their topics.
func (t *Traffic) collectTallies() {
	t.mu.Lock()
	tallies := t.tallies
	t.tallies = nil
	t.mu.Unlock()
	for _, tally := range tallies {
		c := t.counters(tally.topic)
		c.bytesIn.Add(tally.bytes.Swap(0))
		c.recordsIn.Add(tally.records.Swap(0))
	}
}

// Consumed counts batches that are sent to a consumer.
func (t *Traffic) Consumed(topic string, records, bytes int) {
	c := t.counters(topic)
	c.recordsOut.Add(int64(records))
	c.bytesOut.Add(int64(bytes))
}

func (t *Traffic) counters(topic string) *topicCounters {
	c, ok := t.topics.Load(topic)
	if !ok {
		c, _ = t.topics.LoadOrStore(topic, new(topicCounters))
	}
	return c.(*topicCounters)
}

// take returns the traffic since the last call, and forgets the topics that had no traffic. A batch that
// is consumed just while its topic is forgotten is not counted, which spares the event loops a lock.
func (t *Traffic) take() map[string]amounts {
	topics := map[string]amounts{}
	t.collectTallies()
	t.topics.Range(func(name, value any) bool {
		c := value.(*topicCounters)
		if a := (amounts{c.bytesIn.Swap(0), c.bytesOut.Swap(0), c.recordsIn.Swap(0), c.recordsOut.Swap(0)}); a != (amounts{}) {
			topics[name.(string)] = a
		} else {
			t.topics.Delete(name)
		}
		return true
	})
	return topics
}

// rates returns the traffic per second, the busiest topic first.
func rates(traffic map[string]amounts, seconds float64) (topics []Topic) {
	rate := func(n int64) float64 { return round(float64(n) / seconds) }
	for name, a := range traffic {
		topics = append(topics, Topic{name, rate(a.bytesIn), rate(a.bytesOut), rate(a.recordsIn)})
	}
	slices.SortFunc(topics, busiestFirst)
	return topics
}
