package delay

import (
	"fmt"

	"millrace/broker/node/replica"
	"millrace/net/fair"
)

const (
	// minTopicIndexBytes is the index memory that a topic may have whatever the others take.
	minTopicIndexBytes = 16 << 10
	// nodeUnsavedEntries is the number of unsaved entries from which the partitions with more than an equal share must save
	// before they go on.
	nodeUnsavedEntries = 1 << 20
)

// userOf returns the party that holds a topic's shares. The log does not tell who has produced a message.
func userOf(topic string) fair.User { return fair.User{Name: topic, Authenticated: true} }

// Admit returns an error if a topic may get no more delayed messages, because its indexes have their share of the memory.
func (s *Service) Admit(topic string) error { return s.admit(s.fullTopics.Load(), topic) }

// AdmitCopied is Admit for a mirror, and allows twice as much. A copy learns of releases only from later records, so it must not
// be refused what a source with the same limit has accepted.
func (s *Service) AdmitCopied(topic string) error { return s.admit(s.fullCopies.Load(), topic) }

func (s *Service) admit(full *map[string]bool, topic string) error {
	if full == nil || !(*full)[topic] {
		return nil
	}
	return fmt.Errorf("%w: the topic has its share of the node's %d MiB for the index of waiting messages",
		replica.ErrQueueFull, s.opts.IndexBytes>>20)
}

// measureIndexes finds the topics that Admit refuses.
func (s *Service) measureIndexes() {
	byTopic := map[string]int64{}
	for _, p := range s.partitions.All() {
		if n := p.published.indexBytes.Load(); n > 0 {
			byTopic[p.replica.Topic] += n
		}
	}
	s.fullTopics.Store(new(overShare(byTopic, s.opts.IndexBytes)))
	s.fullCopies.Store(new(overShare(byTopic, 2*s.opts.IndexBytes)))
}

// overShare returns the topics that hold their share of a limit.
func overShare(byTopic map[string]int64, size int64) map[string]bool {
	var limit fair.Limit
	for topic, n := range byTopic {
		limit.Add(userOf(topic), n, size)
	}
	full := map[string]bool{}
	for topic, n := range byTopic {
		if n >= minTopicIndexBytes && limit.Check(userOf(topic), 1, size) != fair.Granted {
			full[topic] = true
		}
	}
	return full
}

// mustSave reports whether the index has too many entries in memory to apply more of the log.
func (s *store) mustSave() bool {
	n := s.index.InMemory()
	total := s.service.unsaved.Add(n - s.counted)
	s.counted = n
	return total >= nodeUnsavedEntries && n > nodeUnsavedEntries/int64(max(s.service.partitions.Len(), 1))
}
