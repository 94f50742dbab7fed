package status

import (
	"slices"
	"sync"
	"sync/atomic"
)

// Traffic counts the bytes and records of the topics that are in use. An idle topic has no entry, so the cost of a sample does
// not grow with the number of topics. The zero Traffic is ready for use by any goroutine.
type Traffic struct {
	topics sync.Map // by name, the *Tally of what was consumed

	mu      sync.Mutex
	tallies []namedTally // those with bytes
}

// Tally holds one direction of a topic's traffic since the last sample. The caller of Produced keeps one with the topic, which saves a
// look-up for each batch. The zero Tally is ready for use.
type Tally struct{ bytes, records atomic.Int64 }

type namedTally struct {
	topic string
	*Tally
}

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

// Consumed counts batches that are sent to a consumer.
func (t *Traffic) Consumed(topic string, records, bytes int) {
	tally, ok := t.topics.Load(topic)
	if !ok {
		tally, _ = t.topics.LoadOrStore(topic, new(Tally))
	}
	tally.(*Tally).records.Add(int64(records))
	tally.(*Tally).bytes.Add(int64(bytes))
}

// take returns the traffic since the last call, and forgets the topics that were not consumed. A batch that
// is consumed just while its topic is forgotten is not counted, which spares the event loops a lock.
func (t *Traffic) take() map[string]amounts {
	topics := map[string]amounts{}
	t.topics.Range(func(name, value any) bool {
		c := value.(*Tally)
		if a := (amounts{bytesOut: c.bytes.Swap(0), recordsOut: c.records.Swap(0)}); a != (amounts{}) {
			topics[name.(string)] = a
		} else {
			t.topics.Delete(name)
		}
		return true
	})
	t.mu.Lock()
	produced := t.tallies
	t.tallies = nil
	t.mu.Unlock()
	for _, p := range produced {
		topics[p.topic] = topics[p.topic].plus(amounts{bytesIn: p.bytes.Swap(0), recordsIn: p.records.Swap(0)})
	}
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
