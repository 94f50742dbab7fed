package sharestate

import (
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/share/outcome"
	"millrace/net/wire"
)

// outcomesOf does not fail, because the progress in the same record must not be lost with its outcomes. A field that
// cannot be decoded makes all outcomes that are not in a range unknown.
func outcomesOf(tags *kmsg.Tags) *outcome.History {
	h, err := outcome.Decode(wire.TaggedField(tags, outcomesTag))
	if err != nil {
		return outcome.Since(math.MaxInt64)
	}
	return h
}

func setOutcomes(tags *kmsg.Tags, h *outcome.History) {
	if h != nil {
		tags.Set(outcomesTag, h.Encode())
	}
}

// admitOutcomes reports whether next may replace the outcomes of p. The owner's share must keep room for half as much memory
// as the owner already uses, because deliveries depend on the other state.
func (sh *shard) admitOutcomes(p *sharePartition, next *outcome.History) bool {
	growth := next.RangeBytes() - p.Outcomes.RangeBytes()
	return growth <= 0 || sh.svc.bytes.Grow(&p.held, p.held.User, growth, sh.svc.bytes.Held(p.held.User)/2) == nil
}
