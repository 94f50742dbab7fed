package share

import (
	"millrace/broker/api/share/window"
	"millrace/net/fair"
)

const (
	// maxReasonMemory bounds the reasons that wait for their dead letters. They have a limit of their own, so that they cannot
	// displace a session or a share partition.
	maxReasonMemory = 8 << 20
	// reasonOverheadBytes estimates the memory of a reason apart from its text.
	reasonOverheadBytes = 128
)

// reason is a worker's explanation for the failure of a record's last delivery.
type reason struct {
	text string
	held fair.Holding // of Service.reasonBytes
}

// keepReason keeps text for the dead letters of the records that acks have just given up. Each of acks has one offset. A record
// gets no reason if the user's share of the memory is used up. partition.mu must be held.
func (p *partition) keepReason(user fair.User, text string, acks []window.Ack) {
	if text == "" {
		return
	}
	for _, a := range acks {
		r := reason{text: text}
		if !p.windows.IsArchiving(a.First) || p.s.reasonBytes.Grow(&r.held, user, int64(reasonOverheadBytes+len(text)), 0) != nil {
			continue
		}
		if p.reasons == nil {
			p.reasons = map[int64]reason{}
		}
		p.reasons[a.First] = r
	}
}

// reasonFor is a deadletter.Reasons.
func (p *partition) reasonFor(offset int64) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.reasons[offset].text
}

// dropReasons frees the reasons that no dead letter needs any more. partition.mu must be held.
func (p *partition) dropReasons() {
	for offset, r := range p.reasons {
		if p.phase == closed || !p.windows.IsArchiving(offset) {
			p.s.reasonBytes.Release(&r.held)
			delete(p.reasons, offset)
		}
	}
	if len(p.reasons) == 0 {
		p.reasons = nil // a map does not shrink
	}
}
