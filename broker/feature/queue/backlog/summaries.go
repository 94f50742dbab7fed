package backlog

import (
	"sync"
	"weak"

	"millrace/broker/feature/queue/visible"
	"millrace/replication"
	"millrace/segment"
)

const (
	// generationMs is the time after which a generation is replaced even if it has room.
	generationMs = 5 * 60_000
	summaryBytes = 192 // of a key and its entry in a map
)

// summaryKey has everything on which a summary depends.
type summaryKey struct {
	log                      weak.Pointer[segment.Log]
	truncations, compactions int64
	rules                    visible.Rules
	filter                   string
	undecided                bool
	isolation                replication.Isolation
	byLevel                  bool // otherwise every record has level 0
}

func keyOf(s *Source, log *segment.Log, byLevel bool) summaryKey {
	k := summaryKey{
		log: weak.Make(log), truncations: log.Truncations(), compactions: log.Replacements(),
		rules: s.Rules, isolation: s.Isolation, byLevel: byLevel,
	}
	if s.Filter != nil {
		k.filter, k.undecided = s.Filter.String(), s.Undecided
	}
	return k
}

type summary struct {
	chunks []*chunk // sorted and disjoint
	bytes  int64
}

// summaries has two generations. When the recent one is full or old it replaces the other, which drops the summaries that
// have not been used since the last time.
type summaries struct {
	generationBytes int64

	mu          sync.Mutex
	recent, old map[summaryKey]summary
	recentBytes int64
	sinceMs     int64
}

func (s *summaries) get(k summaryKey, nowMs int64) []*chunk {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !within(s.sinceMs, nowMs, generationMs) {
		s.rotate()
		s.sinceMs = nowMs
	}
	if found, ok := s.recent[k]; ok {
		return found.chunks
	}
	return s.old[k].chunks
}

func (s *summaries) put(k summaryKey, chunks []*chunk) {
	bytes := summaryBytes + int64(len(k.filter))
	for _, c := range chunks {
		bytes += c.memoryBytes()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.recent == nil || s.recentBytes >= s.generationBytes {
		s.rotate()
	}
	s.recentBytes += bytes - s.recent[k].bytes
	s.recent[k] = summary{chunks, bytes}
	delete(s.old, k)
}

func (s *summaries) rotate() {
	s.recent, s.old, s.recentBytes = map[summaryKey]summary{}, s.recent, 0
}

// within reports whether two times are close. Either may be the later one, because the cluster's time can be set back.
func within(aMs, bMs, limitMs int64) bool { return max(aMs-bMs, bMs-aMs) < limitMs }
