package share

import "millrace/broker/decompress"

// Decoder makes the Scanners of one fetch. They share a decompression slot, so the client is charged for the sum of their
// work, and only one of them may be in use at a time.
type Decoder struct{ slot decompress.Slot }

// NewDecoder returns a Decoder that decompresses within slot.
func NewDecoder(slot decompress.Slot) Decoder { return Decoder{slot} }

// newScanner returns a scanner for one partition.
func (d *Decoder) newScanner() *scanner { return newScanner(&d.slot) }
