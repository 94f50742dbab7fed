package topics

import (
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/broker/feature/tier/tiers"
	"millrace/tools/client/admin"
	"millrace/tools/client/tiering"
	"millrace/tools/web/console/ui"
)

// unknown is a figure that a broker has not given in time, or that the caller may not see.
const unknown = -1

// figures has the offsets and sizes of some partitions.
type figures struct {
	starts, ends kadm.ListedOffsets
	sizes        admin.Sizes
}

// readFigures ignores errors, because a page is useful without its figures.
func readFigures(r *ui.Request, topics ...*topic) (f figures) {
	var partitions kadm.TopicsSet
	for _, t := range topics {
		for _, p := range t.Partitions {
			if p.Leader >= 0 {
				partitions.Add(t.Name, p.Partition)
			}
		}
	}
	if len(partitions) == 0 { // an empty set would mean all topics
		return f
	}
	ctx := r.Briefly()
	var wg sync.WaitGroup
	wg.Go(func() { f.starts, f.ends = r.Manage().Bounds(ctx, partitions.Topics()...) })
	f.sizes, _ = r.Manage().Sizes(ctx, partitions)
	wg.Wait()
	return f
}

// tierTimeout outlasts the time for which the answering broker waits for one that hangs.
const tierTimeout = 5 * time.Second

// readTier ignores errors, as readFigures does.
func readTier(r *ui.Request, topic string) (t tiers.Topic) {
	t, _ = tiering.Topic(r.Within(tierTimeout), r.Client(), topic)
	return t
}

type partitionFigures struct{ Start, End, Records, Bytes int64 }

func (f figures) of(topic string, partition int32) partitionFigures {
	p := partitionFigures{unknown, unknown, unknown, unknown}
	start, hasStart := f.starts.Lookup(topic, partition)
	end, hasEnd := f.ends.Lookup(topic, partition)
	if hasStart && hasEnd && start.Err == nil && end.Err == nil {
		p.Start, p.End, p.Records = start.Offset, end.Offset, max(end.Offset-start.Offset, 0)
	}
	if bytes, ok := f.sizes[topic][partition]; ok {
		p.Bytes = bytes
	}
	return p
}

// total returns the sums over all partitions of a topic.
func (f figures) total(t topic) (records, bytes int64) {
	for _, p := range t.Partitions {
		of := f.of(t.Name, p.Partition)
		records, bytes = addKnown(records, of.Records), addKnown(bytes, of.Bytes)
	}
	return records, bytes
}
