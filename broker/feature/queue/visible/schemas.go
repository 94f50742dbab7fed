package visible

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"time"
	"weak"

	"millrace/broker/base/framing"
	"millrace/net/fair"
	"millrace/net/wait"
	"millrace/replication"
	"millrace/segment"
)

const (
	// registryRetryInterval is the pause of a Lookup after the registry has failed.
	registryRetryInterval = 100 * time.Millisecond
	// maxObservations is the number that is kept for one log.
	maxObservations = 32
)

// Partition is implemented by replication.Partition.
type Partition interface {
	Log() *segment.Log
	Offsets() replication.Offsets
}

// Schemas finds the schemas of stored records for all Decoders of a node. A nil *Schemas has none. It is safe for concurrent use.
type Schemas struct {
	source framing.Decoders
	// large counts the steps of the large budgets that are in use, and so bounds their memory. Its holders only compute.
	large *fair.Semaphore

	mu   sync.Mutex
	logs map[weak.Pointer[segment.Log]]*history // an entry is removed when its log is collected
}

// observation says that the offsets below end existed at a time.
//
// A schema counts as missing only if the registry has said so after the record existed. A record's timestamp is the producer's claim, and
// the time of the read is too late for any answer that is known already. An observation is a time that stays the same when the read is
// repeated. It also holds for all earlier records, so one answer with the registry's highest ID settles all IDs above that one.
type observation struct {
	end int64
	at  time.Time
}

// history holds the observations of a log since its last truncation, by ascending end.
type history struct {
	truncations  int64
	observations []observation
}

// NewSchemas returns the Schemas of a source. memory is the node's memory limit, or 0 if it has none.
func NewSchemas(source framing.Decoders, memory int64) *Schemas {
	steps := int64(runtime.GOMAXPROCS(0)) * 2 * maxDecodeSteps
	if memory > 0 {
		steps = min(steps, memory/8)
	}
	large := fair.NewSemaphore(steps, max(steps/2, parts*maxDecodeSteps))
	return &Schemas{source: source, large: large, logs: map[weak.Pointer[segment.Log]]*history{}}
}

// find returns the schema of a record that has been read from p. It returns a Lookup if the answer is not known yet, and neither if there is
// no usable schema. It does not block.
func (s *Schemas) find(p Partition, offset int64, id framing.ID) (framing.Decoder, *Lookup) {
	log := p.Log()
	key, truncations := weak.Make(log), log.Truncations()
	seen, known := s.earliest(key, truncations, offset)
	if !known {
		seen.end = max(p.Offsets().HighWatermark, offset+1)
		seen.at = time.Now()
	}
	if found, answered := s.source.TryFind(id, seen.at); answered {
		return found, nil
	}
	if !known {
		s.add(log, truncations, seen)
	}
	return nil, &Lookup{s.source, id, seen.at}
}

// earliest returns the first observation that includes offset.
func (s *Schemas) earliest(log weak.Pointer[segment.Log], truncations, offset int64) (observation, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if h := s.logs[log]; h != nil && h.truncations == truncations {
		if i := slices.IndexFunc(h.observations, func(o observation) bool { return offset < o.end }); i >= 0 {
			return h.observations[i], true
		}
	}
	return observation{}, false
}

func (s *Schemas) add(log *segment.Log, truncations int64, o observation) {
	key := weak.Make(log)
	s.mu.Lock()
	defer s.mu.Unlock()
	h := s.logs[key]
	if h == nil {
		h = &history{}
		s.logs[key] = h
		runtime.AddCleanup(log, s.forget, key)
	}
	if h.truncations != truncations {
		*h = history{truncations: truncations}
	}
	if n := len(h.observations); n > 0 && o.end <= h.observations[n-1].end {
		return
	}
	if len(h.observations) == maxObservations { // the first one usually covers the most records
		h.observations = slices.Delete(h.observations, 1, 2)
	}
	h.observations = append(h.observations, o)
}

func (s *Schemas) forget(log weak.Pointer[segment.Log]) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.logs, log)
}

// Lookup is the question for a schema that the registry had not answered when a record was read. Any goroutine may use it.
type Lookup struct {
	source framing.Decoders
	id     framing.ID
	since  time.Time
}

// Pending reports whether the answer is still missing. It does not block.
func (l *Lookup) Pending() bool {
	_, answered := l.source.TryFind(l.id, l.since)
	return !answered
}

// Await reports whether the answer has come before ctx has ended. The caller must hold no decompression slot.
func (l *Lookup) Await(ctx context.Context) bool {
	for ctx.Err() == nil {
		if _, answered := l.source.Find(ctx, l.id, l.since); answered {
			return true
		}
		wait.Sleep(ctx.Done(), registryRetryInterval)
	}
	return false
}

// AwaitFor is Await with a time limit.
func (l *Lookup) AwaitFor(ctx context.Context, limit time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return l.Await(ctx)
}
