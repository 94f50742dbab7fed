package batch

// BrokerProducerID is the producer ID of the batches that a partition's leader appends by itself: the marks of delayed
// messages (package queue/mark), and the ResetMarker. Producer state and clients treat it like NoProducerID, because it is
// negative. Produce refuses it.
const BrokerProducerID int64 = -2

// HasHidden reports whether the leader has marked b as holding records that consumers must not see. In a producer's batch,
// those are the delayed messages. In a batch with the BrokerProducerID, all records are hidden. Validate refuses the
// attribute, so clients cannot set it.
func (b Batch) HasHidden() bool { return b.Attributes()&attrHidden != 0 }

// SetHidden marks b, sets its max timestamp to the broker's time nowMs, and recomputes the CRC. The delay of a message counts
// from the max timestamp, so a producer's clock can neither shorten nor lengthen the delay. The records keep their own
// timestamps, but retention and the search by time treat none as later than nowMs.
func (b Batch) SetHidden(nowMs int64) {
	b[posAttributes] |= attrHidden >> 8
	b.SetMaxTimestamp(nowMs)
	b.FixCRC()
}

// ClearHidden removes the mark from a copy that is sent to a client, and recomputes the CRC.
func (b Batch) ClearHidden() {
	b[posAttributes] &^= attrHidden >> 8
	b.FixCRC()
}
