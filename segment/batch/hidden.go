package batch

// BrokerProducerID is the producer ID of the batches that a partition's leader appends for delayed delivery. Producer
// state and clients treat it like NoProducerID, because it is negative. Produce refuses it.
const BrokerProducerID int64 = -2

// IsDelayed reports whether the leader has marked b as holding records that consumers must not see: those with a delay
// header, or all of them if b has the BrokerProducerID. Validate refuses the attribute, so clients cannot set it.
func (b Batch) IsDelayed() bool { return b.Attributes()&attrDelayed != 0 }

// SetDelayed marks b, raises its max timestamp to the broker's time nowMs, and recomputes the CRC. Relative delays count
// from the max timestamp, so a producer with a slow clock cannot make them end early.
func (b Batch) SetDelayed(nowMs int64) {
	b[posAttributes] |= attrDelayed >> 8
	b.SetMaxTimestamp(max(b.MaxTimestamp(), nowMs))
	b.FixCRC()
}

// ClearDelayed removes the mark from a copy that is sent to a client, and recomputes the CRC.
func (b Batch) ClearDelayed() {
	b[posAttributes] &^= attrDelayed >> 8
	b.FixCRC()
}
