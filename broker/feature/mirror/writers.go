package mirror

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/feature/mirror/source"
	"millrace/broker/meta"
)

// checkWriters notes the recent writes to a source that cannot be made read-only. It goes by what the leaders have seen, so a command
// that is repeated does not succeed in a producer's pause. It lowers ends where there were any, for explainWriters.
func (p *promotion) checkWriters(g *gathered, ends source.Offsets) {
	var lastTopic string
	var lastMs int64
	for _, t := range p.topics {
		recent := false
		for i := range ends[t.Name] {
			led, known := g.partitions[meta.TopicPartition{Topic: t.Name, Partition: int32(i)}]
			if !known || led.SeenMs == 0 || led.SeenMs < led.QuietMs {
				recent, ends[t.Name][i] = true, 0
			}
			if led.WrittenMs > lastMs {
				lastTopic, lastMs = t.Name, led.WrittenMs
			}
		}
		if recent {
			p.problem(t.Name, "the topic has not been without new records for long enough on the source; stop its producers, and wait")
		}
	}
	if lastMs > 0 && !p.blocked() {
		p.warn(lastTopic, "the source was last written at %s, and stays writable; `millrace mirror status` reports any later record",
			time.UnixMilli(lastMs).UTC().Format(time.RFC3339))
	}
}

// maxInspected bounds the partitions whose producers are described.
const maxInspected = 100

// explainWriters names the producers of the partitions that have grown beyond since on the source, as far as the source tells
// them. It knows only the idempotent and transactional ones.
func (p *promotion) explainWriters(since source.Offsets) {
	if since == nil {
		return
	}
	now, _ := p.source.Offsets(p.ctx, p.onSource, source.HighWatermark) // a missing one does not count as grown
	var grown []*source.Topic
	inspected := 0
	for _, t := range p.onSource {
		selected := &source.Topic{Name: t.Name, Leaders: slices.Clone(t.Leaders)}
		for i := range int32(len(t.Leaders)) {
			if before := since.Of(t.Name, i); before < 0 || now.Of(t.Name, i) <= before || inspected == maxInspected {
				selected.Leaders[i].Broker = -1
			} else {
				inspected++
			}
		}
		grown = append(grown, selected)
	}
	writers := p.askProducers(grown)
	ids := p.askTransactionalIDs(writers)
	for _, topic := range slices.Sorted(maps.Keys(writers)) {
		var names []string
		for _, id := range slices.Sorted(maps.Keys(writers[topic])) {
			if ids[id] != "" {
				names = append(names, fmt.Sprintf("transactional ID %q", ids[id]))
			} else {
				names = append(names, fmt.Sprintf("producer ID %d", id))
			}
		}
		p.warn(topic, "the latest writers on the source are %s", list(names))
	}
}

// recentWriteMs is how much older than a partition's last record that of a producer may be for it to count as active.
const recentWriteMs = 10_000

// askProducers returns the active producers of each topic. It leaves out what the source does not answer.
func (p *promotion) askProducers(topics []*source.Topic) map[string]map[int64]bool {
	var mu sync.Mutex
	writers := map[string]map[int64]bool{}
	_ = source.EachBroker(source.ByLeader(topics), func(broker int32, led map[*source.Topic][]int32) error {
		req := kmsg.NewPtrDescribeProducersRequest()
		for t, partitions := range led {
			req.Topics = append(req.Topics, kmsg.DescribeProducersRequestTopic{Topic: t.Name, Partitions: partitions})
		}
		resp, err := source.Do[*kmsg.DescribeProducersResponse](p.ctx, p.source, broker, req)
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		for _, t := range resp.Topics {
			for _, partition := range t.Partitions {
				addWriters(writers, source.Quote(t.Topic), partition.ActiveProducers)
			}
		}
		return nil
	})
	return writers
}

func addWriters(writers map[string]map[int64]bool, topic string, producers []kmsg.DescribeProducersResponseTopicPartitionActiveProducer) {
	latest := int64(0)
	for _, x := range producers {
		latest = max(latest, x.LastTimestamp)
	}
	for _, x := range producers {
		if x.CurrentTxnStartOffset < 0 && x.LastTimestamp < latest-recentWriteMs || len(writers[topic]) == maxInspected {
			continue
		}
		if writers[topic] == nil {
			writers[topic] = map[int64]bool{}
		}
		writers[topic][x.ProducerID] = true
	}
}

// askTransactionalIDs needs the right to describe them, which a mirror does not otherwise need.
func (p *promotion) askTransactionalIDs(writers map[string]map[int64]bool) map[int64]string {
	var producers []int64
	for _, ids := range writers {
		producers = slices.AppendSeq(producers, maps.Keys(ids))
	}
	names := map[int64]string{}
	if len(producers) == 0 {
		return names
	}
	for _, broker := range p.found.metadata.Brokers {
		req := kmsg.NewPtrListTransactionsRequest()
		req.ProducerIDFilters = producers
		resp, err := source.Do[*kmsg.ListTransactionsResponse](p.ctx, p.source, broker, req)
		if err != nil {
			break
		}
		for _, t := range resp.TransactionStates {
			names[t.ProducerID] = source.Quote(t.TransactionalID)
		}
	}
	return names
}
