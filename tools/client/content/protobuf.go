package content

import (
	"encoding/binary"

	"millrace/broker/feature/schema"
	"millrace/broker/feature/schema/protobuf"
)

// guessProtobuf gives c the field numbers and values of payload, if that is a Protobuf message.
func (d *Decoder) guessProtobuf(c *Content, p Part, payload []byte) bool {
	found := false
	text, _ := d.memory.spend(p, len(payload), func(b *schema.Budget) ([]byte, error) {
		text, ok := protobuf.DecodeFields(d.buffers[p][:0], payload, b)
		found = ok
		if !ok && b.Steps < 0 {
			return nil, schema.ErrTooCostly
		}
		return text, nil
	})
	if found {
		c.Format, c.Text, d.buffers[p] = ProtobufFields, text, text
	}
	return found
}

// afterIndexes returns what follows the message indexes, if the data could begin with those.
func afterIndexes(data schema.Data) ([]byte, bool) {
	if data.Indexes != nil {
		return data.Payload, true
	}
	count, n := binary.Varint(data.Payload)
	if n <= 0 || count < 0 || count > schema.MaxDepth {
		return nil, false
	}
	rest := data.Payload[n:]
	for range count {
		index, n := binary.Varint(rest)
		if n <= 0 || index < 0 {
			return nil, false
		}
		rest = rest[n:]
	}
	return rest, true
}
