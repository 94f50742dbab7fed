package txn

import (
	"log/slog"
	"sync"

	"millrace/net/server"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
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

// New returns a ProducerIDs. used must return the largest producer ID in any log. A metadata log restored from an old
// backup would otherwise hand out IDs again, and the first batches of new producers would be dropped as duplicates.
func New(from Allocator, used func() int64, log *slog.Logger) *ProducerIDs {
	return &ProducerIDs{allocator: from, used: used, log: log}
}

// allocation is one request for a block. err is set before done is closed.
type allocation struct {
	done chan struct{}
	err  error
}

// take returns an unused ID. Callers that find the block empty share one allocation and its failure. If each made its
// own attempt in turn, the last would wait for the time-outs of all the others while there is no controller.
func (p *ProducerIDs) take() (int64, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.next == p.end {
		a := p.allocating
		if a == nil {
			a = &allocation{done: make(chan struct{})}
			p.allocating = a
			go p.allocate(a)
		}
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

func (p *ProducerIDs) allocate(a *allocation) {
	defer close(a.done)
	first, err := p.allocator.AllocateProducerIDs(blockSize, p.used())
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil {
		p.next, p.end = first, first+blockSize
	} else if !p.failing {
		p.log.Error("failed to allocate producer IDs; new idempotent producers cannot write", "err", err)
	}
	a.err, p.allocating, p.failing = err, nil, err != nil
}

// InitProducerID handles the InitProducerId request. It gives an idempotent producer a new ID with epoch 0, whatever ID
// the producer had before (KIP-360). It waits for the controller once in blockSize calls.
func (p *ProducerIDs) InitProducerID(_ server.Client, req *kmsg.InitProducerIDRequest) *kmsg.InitProducerIDResponse {
	resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
	resp.ProducerID, resp.ProducerEpoch = -1, -1
	if req.TransactionalID != nil {
		// With a retriable error, the producer would wait for a coordinator forever.
		resp.ErrorCode = kerr.InvalidRequest.Code
		return resp
	}
	if (req.ProducerID == -1) != (req.ProducerEpoch == -1) { // both must be set, or neither
		resp.ErrorCode = kerr.InvalidRequest.Code
		return resp
	}
	id, err := p.take()
	if err != nil {
		resp.ErrorCode = kerr.CoordinatorLoadInProgress.Code // retried by every client
		return resp
	}
	resp.ProducerID, resp.ProducerEpoch = id, 0
	return resp
}
