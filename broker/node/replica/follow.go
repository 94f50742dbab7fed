package replica

import (
	"iter"

	"millrace/broker/meta"
	"millrace/replication"
)

// Lookup returns this broker's replica of a partition, or nil. Manager.Partition is one.
type Lookup func(topic string, index int32) *replication.Partition

// Followed is the set of topics that a feature applies to, with this broker's replicas of them. It belongs to one goroutine,
// which decides when to update it.
type Followed struct {
	Image  *meta.Image             // of the last Update
	Topics map[meta.ID]*meta.Topic // the wanted topics of Image

	wanted func(*meta.Topic) bool
}

// Follow returns an empty set that Update fills with the wanted topics.
func Follow(wanted func(*meta.Topic) bool) *Followed {
	return &Followed{Topics: map[meta.ID]*meta.Topic{}, wanted: wanted}
}

// Update moves on to a newer image. It looks only at the topics that have changed.
func (f *Followed) Update(image *meta.Image) { f.update(image, func(meta.ID) {}) }

// update calls changed for each topic that enters the set, leaves it, or changes in it.
func (f *Followed) update(image *meta.Image, changed func(meta.ID)) {
	image.EachChanged(f.Image, func(old, now *meta.Topic) {
		if old != nil && f.Topics[old.ID] != nil {
			delete(f.Topics, old.ID)
			changed(old.ID)
		}
		if now != nil && f.wanted(now) {
			f.Topics[now.ID] = now
			changed(now.ID)
		}
	})
	f.Image = image
}

// Replicas yields the replicas of the topics. It leaves out those of another topic that has the same name.
func (f *Followed) Replicas(lookup Lookup) iter.Seq2[*meta.Topic, *replication.Partition] {
	return func(yield func(*meta.Topic, *replication.Partition) bool) {
		for _, t := range f.Topics {
			for i := range t.Partitions {
				if p := lookup(t.Name, int32(i)); p != nil && p.TopicID == t.ID && !yield(t, p) {
					return
				}
			}
		}
	}
}
