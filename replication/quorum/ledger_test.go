package quorum

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc64"
	"sync"

	"millrace/segment/batch"
)

// ledgerState is the state of the tests' StateMachine.
type ledgerState struct {
	End     int64  // offset
	Hash    uint64 // of all applied bytes
	Entries uint64 // number of applied batches that entryBatch has built
	Epoch   Epoch  // of the last batch
}

// entryBatch builds a batch from the state of a ledger that has the given number of entries. tag tells attempts apart.
func entryBatch(entries, tag uint64) batch.Batch {
	w := batch.NewBuilder()
	for range 1 + tag%3 {
		w.Add(1, binary.BigEndian.AppendUint64(nil, entries), binary.BigEndian.AppendUint64(nil, tag))
	}
	b, _ := w.Build(nil)
	return b
}

// history is what all ledgers of a cluster have applied. It checks that they agree.
type history struct {
	mu      sync.Mutex
	states  map[int64]ledgerState // by end offset
	offsets map[uint64]int64      // base offsets by tag
	latest  ledgerState
}

func newHistory() *history {
	return &history{states: map[int64]ledgerState{}, offsets: map[uint64]int64{}}
}

func (h *history) agree(s ledgerState) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if known, ok := h.states[s.End]; ok && known != s || !ok && s.End < h.latest.End {
		return fmt.Errorf("this node has state %+v, another had %+v", s, known)
	}
	h.states[s.End] = s
	if s.End > h.latest.End {
		h.latest = s
	}
	return nil
}

// ledger is a StateMachine that fails if a batch was built from any state but the one to which it is applied.
type ledger struct {
	history *history
	padding int // bytes added to a snapshot

	mu         sync.Mutex
	state      ledgerState
	leadership Leadership
	restores   int
	violation  error
}

var crc64Table = crc64.MakeTable(crc64.ISO)

func (l *ledger) Apply(b batch.Batch) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := &l.state
	if b.BaseOffset() != s.End || Epoch(b.LeaderEpoch()) < s.Epoch {
		return fmt.Errorf("batch at offset %d in epoch %d follows %+v", b.BaseOffset(), b.LeaderEpoch(), *s)
	}
	var key, value []byte
	err := batch.ForEach(b, len(b), func(r *batch.Record) error {
		key, value = r.Key, r.Value
		return nil
	})
	if err != nil {
		return err
	}
	if len(key) == 8 && len(value) == 8 {
		if builtFrom := binary.BigEndian.Uint64(key); builtFrom != s.Entries {
			return fmt.Errorf("batch was built from %d entries, but is applied to %d", builtFrom, s.Entries)
		}
		s.Entries++
		l.history.mu.Lock()
		l.history.offsets[binary.BigEndian.Uint64(value)] = b.BaseOffset()
		l.history.mu.Unlock()
	}
	s.End, s.Epoch, s.Hash = b.NextOffset(), Epoch(b.LeaderEpoch()), crc64.Update(s.Hash, crc64Table, b)
	return l.history.agree(*s)
}

func (l *ledger) Publish() error { return nil }
func (l *ledger) Adopt() error   { return nil }

func (l *ledger) Snapshot() ([]byte, error) {
	data, err := binary.Append(nil, binary.BigEndian, l.current())
	return append(data, bytes.Repeat([]byte{7}, l.padding)...), err
}

func (l *ledger) Restore(endOffset int64, data []byte) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	n, err := binary.Decode(data, binary.BigEndian, &l.state)
	if err != nil || l.state.End != endOffset || len(data) != n+l.padding {
		return fmt.Errorf("snapshot of %d bytes at offset %d holds %+v: %v", len(data), endOffset, l.state, err)
	}
	l.restores++
	return l.history.agree(l.state)
}

func (l *ledger) LeaderChanged(to Leadership) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.leadership = to
	if to.Active && l.state.Epoch < to.Epoch {
		l.violation = fmt.Errorf("active in epoch %d with state %+v", to.Epoch, l.state)
	}
}

func (l *ledger) current() ledgerState {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state
}

func (l *ledger) leader() Leadership {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.leadership
}
