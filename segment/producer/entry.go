package producer

import (
	"math"

	"millrace/net/wait"
)

// Window is the number of recent batches that are remembered for each producer. It is the upper limit for
// max.in.flight.requests.per.connection of idempotent clients.
const Window = 5

// Entry is one remembered batch.
type Entry struct {
	BaseSequence, LastSequence int32
	BaseOffset, LastOffset     int64
	TimestampMs                int64 // the batch's max timestamp
}

// newEntry returns the entry of a batch that ends with lastSequence at lastOffset and spans offsetDelta+1 offsets.
func newEntry(lastSequence int32, lastOffset int64, offsetDelta int32, timestampMs int64) Entry {
	return Entry{
		BaseSequence: decrementSequence(lastSequence, offsetDelta),
		LastSequence: lastSequence,
		BaseOffset:   lastOffset - int64(offsetDelta),
		LastOffset:   lastOffset,
		TimestampMs:  timestampMs,
	}
}

func (e *Entry) offsetDelta() int32 { return int32(e.LastOffset - e.BaseOffset) }

// decrementSequence returns the sequence that lies n before seq, wrapping around from 0 to math.MaxInt32. It is the
// inverse of batch.IncrementSequence.
func decrementSequence(seq, n int32) int32 {
	if seq < n {
		return math.MaxInt32 - (n - seq) + 1
	}
	return seq - n
}

// producer is the state of one producer ID.
type producer struct {
	id               int64
	epoch            int16
	coordinatorEpoch int32 // of the transaction coordinator that wrote the last marker; -1: no marker seen
	lastTimestampMs  int64 // the max timestamp of the last batch or marker
	lastAppendMs     int64 // when that batch was appended or replayed, by the broker's clock; decides expiry
	txnFirstOffset   int64 // the first offset of the open transaction; -1: none is open
	// batches[:batchCount] are the remembered batches of this epoch, oldest first.
	batches    [Window]Entry
	batchCount int
	// The neighbors in State.byAge, the list of producers in order of lastAppendMs.
	wait.Links[producer]
}

// lastSequence returns the last sequence of the newest batch, or -1 if no batch of the current epoch is remembered.
func (p *producer) lastSequence() int32 {
	if p.batchCount == 0 {
		return -1
	}
	return p.batches[p.batchCount-1].LastSequence
}

// find returns the remembered batch with exactly these sequences, or nil.
func (p *producer) find(baseSequence, lastSequence int32) *Entry {
	for i := p.batchCount - 1; i >= 0; i-- {
		if e := &p.batches[i]; e.BaseSequence == baseSequence && e.LastSequence == lastSequence {
			return e
		}
	}
	return nil
}

// add remembers a batch, and forgets the oldest batch if the window is full.
func (p *producer) add(e Entry) {
	// During a replay the sequence can go backwards: the broker had dropped the producer's state, and the producer then
	// started over. The older entries must go, because new batches could be mistaken for duplicates of them.
	last := p.lastSequence()
	wrapsAround := last == math.MaxInt32 // a lower sequence is then the normal continuation
	if e.BaseSequence <= last && !wrapsAround {
		p.batchCount = 0
	}
	if p.batchCount == Window {
		copy(p.batches[:], p.batches[1:])
		p.batchCount--
	}
	p.batches[p.batchCount] = e
	p.batchCount++
}

// setEpoch sets the producer's epoch. A different epoch makes it forget the remembered batches.
func (p *producer) setEpoch(epoch int16) {
	if p.epoch != epoch {
		p.epoch = epoch
		p.batchCount = 0 // sequences start again in each epoch
	}
}
