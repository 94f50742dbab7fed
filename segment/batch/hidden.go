package batch

// A queue can delay a message. The message is appended to the log at once, but consumers must not see it before it is due.
// The leader sets an attribute bit of Millrace's own on each batch with such records, so that readers need to look at the
// records of only those batches.

// BrokerProducerID is the producer ID of the batches that a partition's leader appends by itself: the records with which
// it keeps track of delayed messages (package queue/mark), and the ResetMarker. Producer state and clients treat the ID
// like NoProducerID, because it is negative. Produce refuses it.
const BrokerProducerID int64 = -2

// HasHidden reports whether the leader has marked b as holding records that consumers must not see. In a marked batch from a
// producer, the hidden records are the delayed messages. In a marked batch with the BrokerProducerID, all records are hidden.
// Validate refuses the attribute, so clients cannot set it.
func (b Batch) HasHidden() bool { return b.Attributes()&attrHidden != 0 }

// SetHidden sets the hidden attribute of b, sets its max timestamp to the broker's time nowMs, and recomputes the CRC. The
// delay of a message counts from the max timestamp, so a producer's clock can neither shorten nor lengthen the delay. The
// records keep their own timestamps, but retention and the search by time treat a timestamp after nowMs as nowMs.
func (b Batch) SetHidden(nowMs int64) {
	b[posAttributes] |= attrHidden >> 8 // the high byte of the big-endian attributes
	b.SetMaxTimestamp(nowMs)
	b.FixCRC()
}

// ClearHidden removes the hidden attribute from a copy that is sent to a client, and recomputes the CRC.
func (b Batch) ClearHidden() {
	b[posAttributes] &^= attrHidden >> 8
	b.FixCRC()
}
