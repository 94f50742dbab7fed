package txn

import (
	"log/slog"
	"sync"
)

// blockSize is the number of producer IDs reserved in the metadata log at a time. Kafka reserves 1,000. With a larger
// block, producers can still get IDs while there is no controller.
const blockSize = 1_000_000

// Allocator reserves blocks of producer IDs. It never returns an ID twice, even across restarts.
type Allocator interface {
	AllocateProducerIDs(n, used int64) (first int64, err error)
}

// ProducerIDs hands out producer IDs.
type ProducerIDs struct {
	allocator Allocator
	used      func() int64 // returns the largest producer ID in any log, or -1

	log *slog.Logger

	mu         sync.Mutex
	next, end  int64
	allocating *allocation // nil unless a block has been requested
	failing    bool        // the last allocation failed, and that was logged
}

// NewProducerIDs returns a ProducerIDs. used must return the largest producer ID in any log. A metadata log restored from
// an old backup would otherwise hand out IDs again, and the first batches of new producers would be dropped as
// duplicates.
func NewProducerIDs(from Allocator, used func() int64, log *slog.Logger) *ProducerIDs {
	return &ProducerIDs{allocator: from, used: used, log: log}
}

// allocation is one request for a block. err is set before done is closed.
type allocation struct {
	done    chan struct{}
	err     error
	waiters map[*transaction]struct{} // guarded by ProducerIDs.mu
}

// take returns an unused ID. Callers that find the block empty share one allocation and its failure. If each made its
// own attempt in turn, the last would wait for the time-outs of all the others while there is no controller.
func (p *ProducerIDs) take() (int64, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.next == p.end {
		a := p.requestBlock()
		p.mu.Unlock()
		<-a.done
		p.mu.Lock()
		if a.err != nil {
			return -1, a.err
		}
	}
	id := p.next
	p.next++
	return id, nil
}

// tryTake is like take, but does not block. If it has no ID, it requests a block, and advances w on another goroutine if
// that succeeds.
func (p *ProducerIDs) tryTake(w *transaction) (int64, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next < p.end {
		p.next++
		return p.next - 1, true
	}
	p.requestBlock().waiters[w] = struct{}{}
	return -1, false
}

// requestBlock returns the allocation in progress, after starting one if there is none. The caller must hold mu.
func (p *ProducerIDs) requestBlock() *allocation {
	if p.allocating == nil {
		p.allocating = &allocation{done: make(chan struct{}), waiters: map[*transaction]struct{}{}}
		go p.allocate(p.allocating)
	}
	return p.allocating
}

func (p *ProducerIDs) allocate(a *allocation) {
	first, err := p.allocator.AllocateProducerIDs(blockSize, p.used())
	p.mu.Lock()
	if err == nil {
		p.next, p.end = first, first+blockSize
	} else if !p.failing {
		p.log.Error("failed to allocate producer IDs; new producers cannot write", "err", err)
	}
	a.err, p.allocating, p.failing = err, nil, err != nil
	p.mu.Unlock()
	close(a.done)
	if err == nil {
		for w := range a.waiters {
			w.ifCurrent(w.advance)
		}
	}
}
