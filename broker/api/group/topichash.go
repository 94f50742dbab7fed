package group

import (
	"hash/fnv"
	"slices"

	"millrace/broker/meta"

	"github.com/twmb/franz-go/pkg/kbin"
)

// topicHashes caches a hash of each topic, for one version of the metadata. The hash covers what assignors know of a topic:
// its ID, its number of partitions and the racks of their replicas. By these hashes a consumer, share or streams group detects
// that its topics have changed, so that it needs a new group epoch and a new assignment.
//
// A group stores the sum of its topics' hashes in its record. The first heartbeat after a change of the metadata computes
// the sum again, and compares the two. An idle group therefore does no work. The stored sum also reveals a change that
// happens during a failover.
//
// Kafka uses another hash function, so a group that moves between Kafka and Millrace gets one needless new group epoch.
type topicHashes struct {
	version int64 // of the metadata image
	byName  map[string]int64
}

// sum returns the sum of the hashes of topics, whose keys are topic names and whose values are ignored. A topic that does not
// exist adds nothing.
func (c *topicHashes) sum(im *meta.Image, topics map[string]int) (sum int64) {
	if c.byName == nil || c.version != im.Version {
		c.version, c.byName = im.Version, map[string]int64{}
	}
	for name := range topics {
		hash, ok := c.byName[name]
		if !ok {
			t := im.Topic(name)
			if t == nil {
				continue
			}
			hash = hashTopic(im, t)
			c.byName[name] = hash
		}
		sum += hash
	}
	return sum
}

// hashTopic returns the hash of one topic. A view is a topic that shows the records of another, and has no partitions of
// its own. im.Source returns that other topic for a view, and otherwise t itself.
func hashTopic(im *meta.Image, t *meta.Topic) int64 {
	b := kbin.AppendInt32(kbin.AppendUuid(nil, t.ID), int32(len(im.Source(t).Partitions)))
	for _, racks := range partitionRacks(im, t) {
		b = appendArray(b, racks, kbin.AppendCompactString)
	}
	return int64(hash64(b))
}

// hash64 returns the 64-bit FNV-1a hash of b. It must not change, because its results are stored and are sent between nodes.
func hash64(b []byte) uint64 {
	h := fnv.New64a()
	h.Write(b)
	return h.Sum64()
}

// partitionRacks returns the sorted racks of the replicas of each partition, or nil if no broker has a rack.
func partitionRacks(im *meta.Image, t *meta.Topic) [][]string {
	if !hasRacks(im) {
		return nil
	}
	t = im.Source(t)
	racks := make([][]string, len(t.Partitions))
	for i := range t.Partitions {
		for _, id := range t.Partitions[i].Replicas {
			if n, ok := im.Broker(id); ok && n.Rack != "" {
				racks[i] = append(racks[i], n.Rack)
			}
		}
		slices.Sort(racks[i])
	}
	return racks
}

func hasRacks(im *meta.Image) bool {
	return slices.ContainsFunc(im.Brokers, func(n meta.Node) bool { return n.Rack != "" })
}
