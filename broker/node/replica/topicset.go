package replica

import "millrace/broker/meta"

// A TopicSet has the topics that meet a condition. It belongs to one goroutine, which decides when to update it.
type TopicSet struct {
	Image  *meta.Image             // of the last Update
	Topics map[meta.ID]*meta.Topic // the wanted topics of Image

	wanted func(*meta.Topic) bool
}

// NewTopicSet returns an empty set that Update fills with the wanted topics.
func NewTopicSet(wanted func(*meta.Topic) bool) *TopicSet {
	return &TopicSet{Topics: map[meta.ID]*meta.Topic{}, wanted: wanted}
}

// Update moves on to a newer image. It looks only at the topics that have changed.
func (s *TopicSet) Update(image *meta.Image) { s.update(image, func(meta.ID) {}) }

// update calls changed for each topic that enters the set, leaves it, or changes in it.
func (s *TopicSet) update(image *meta.Image, changed func(meta.ID)) {
	image.EachChanged(s.Image, func(old, now *meta.Topic) {
		if old != nil && s.Topics[old.ID] != nil {
			delete(s.Topics, old.ID)
			changed(old.ID)
		}
		if now != nil && s.wanted(now) {
			s.Topics[now.ID] = now
			changed(now.ID)
		}
	})
	s.Image = image
}
