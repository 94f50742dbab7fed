package cold

import (
	"sync"
	"time"
)

const (
	// quickBlock is how long a quick disk takes for a block at most: about 1 GB/s.
	quickBlock = 2 * time.Millisecond
	// paceMemory is how many blocks in a row overturn any verdict.
	paceMemory = 16
	// paceStale is after how long without a block one is read even beside commits, to see whether the disk is still slow.
	paceStale = 5 * time.Second
)

// pace says whether the disk is quick, by most of the last blocks that were read whole.
type pace struct {
	mu   sync.Mutex
	lead int       // of quick blocks over slow ones, within paceMemory
	last time.Time // when one was counted, or tried
}

// count takes in how long a block took, of its share of the disk.
func (p *pace) count(took time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last = time.Now()
	if took <= quickBlock {
		p.lead = min(p.lead+1, paceMemory-1)
	} else {
		p.lead = max(p.lead-1, -paceMemory)
	}
}

// quick is the verdict. A disk that nothing was read from yet has the benefit of the doubt.
func (p *pace) quick() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lead >= 0
}

// allowsBlock says whether a whole block may be read beside commits: the disk is quick, or nobody has looked for long, and then the
// next block decides.
func (p *pace) allowsBlock() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lead < 0 && time.Since(p.last) > paceStale {
		p.lead, p.last = -1, time.Now()
		return true
	}
	return p.lead >= 0
}
