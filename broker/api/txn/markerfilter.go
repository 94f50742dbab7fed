package txn

import (
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// maxWrittenMarkers is the number of distinct pairs of producer and partition after which a MarkerFilter may forget one.
const maxWrittenMarkers = 1 << 16

// MarkerFilter runs on the leaders of partitions, and keeps a delayed copy of a marker from ending the producer's next
// transaction. In Kafka's old protocol the two markers are the same, so coordinators add a markerAttempt.
//
// The next transaction begins only after some attempt has succeeded. A delayed attempt that names an earlier leader
// epoch than that one is refused. One that names the same epoch reaches the same process, which remembers the success.
// The log itself refuses the marker of a coordinator whose successor has written it.
//
// The zero value is ready for use. Any goroutine may call it, and it does not block.
type MarkerFilter struct {
	mu      sync.Mutex
	writing map[markerKey]struct{}
	// written holds the highest sequence that has been committed. When it is full, it replaces older.
	written, older map[markerKey]uint64
}

type markerKey struct {
	sender     uint64
	producerID int64
	topicID    [16]byte
	partition  int32
}

// Replica describes this broker's replica of a partition.
type Replica struct {
	TopicID     [16]byte
	LeaderEpoch int32
}

// MarkerWrite writes a marker to one partition and calls done once. It appends nothing after that call.
type MarkerWrite func(done func(errorCode int16))

// Topic returns the filter for one topic of a producer's marker. For the i-th partition of t, that function either calls
// write, which must not append in a later leader epoch than the replica's, or answers in its place.
func (f *MarkerFilter) Topic(producerID int64, t *kmsg.WriteTxnMarkersRequestMarkerTopic) func(i int, r Replica, write MarkerWrite, done func(int16)) {
	topicID, hasID := topicIDOf(&t.UnknownTags)
	a, hasAttempt := attemptOf(t)
	return func(i int, r Replica, write MarkerWrite, done func(int16)) {
		switch {
		case hasID && topicID != r.TopicID, hasAttempt && a.leaderEpochs[i] != r.LeaderEpoch:
			done(kerr.NotLeaderForPartition.Code)
		case hasAttempt:
			f.writeOnce(markerKey{a.sender, producerID, r.TopicID, t.Partitions[i]}, a.sequence, write, done)
		default:
			write(done)
		}
	}
}

// writeOnce allows one write of a key at a time, so that an attempt that waits for the log cannot be overtaken.
func (f *MarkerFilter) writeOnce(k markerKey, sequence uint64, write MarkerWrite, done func(int16)) {
	if code, begun := f.begin(k, sequence); !begun {
		done(code)
		return
	}
	write(func(code int16) {
		f.end(k, sequence, code == 0)
		done(code)
	})
}

// begin reports whether the marker must be written. Otherwise it returns the answer.
func (f *MarkerFilter) begin(k markerKey, sequence uint64) (code int16, begun bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if sequence <= max(f.written[k], f.older[k]) {
		return 0, false
	}
	if _, busy := f.writing[k]; busy {
		return kerr.RequestTimedOut.Code, false
	}
	if f.writing == nil {
		f.writing = map[markerKey]struct{}{}
	}
	f.writing[k] = struct{}{}
	return 0, true
}

func (f *MarkerFilter) end(k markerKey, sequence uint64, committed bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.writing, k)
	if !committed {
		return
	}
	if f.written == nil || len(f.written) >= maxWrittenMarkers {
		f.written, f.older = map[markerKey]uint64{}, f.written
	}
	f.written[k] = sequence
}
