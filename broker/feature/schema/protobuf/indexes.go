package protobuf

import (
	"encoding/binary"

	"millrace/broker/feature/schema"
)

// Message implements schema.Schema. The name is empty if the indexes are not valid.
func (p *parsed) Message(d schema.Data) string {
	if m, _, err := p.locate(d, new(schema.BudgetFor(len(d.Payload)))); err == nil {
		return m.name
	}
	return ""
}

// locate returns the message that a record holds, and the payload after its indexes.
func (p *parsed) locate(d schema.Data, b *schema.Budget) (*message, []byte, error) {
	indexes := d.Indexes
	switch {
	case indexes == nil:
		indexes = d.Payload
	case len(indexes) == 0:
		m, err := p.first()
		return m, d.Payload, err
	}
	m, other, payload, err := p.readIndexes(indexes)
	switch {
	case err != nil && d.Indexes == nil:
		return p.withoutIndexes(d.Payload, err, b)
	case err != nil:
		return nil, nil, err
	case d.Indexes != nil && len(payload) > 0:
		return nil, nil, dataError("the header has %d bytes after the message indexes", len(payload))
	case d.Indexes != nil:
		payload = d.Payload
	}
	if other != nil {
		m, err = choose(m, other, payload, b)
	}
	return m, payload, err
}

// choose returns the first of two messages that the payload fits.
func choose(m, other *message, payload []byte, b *schema.Budget) (*message, error) {
	err := m.validate(payload, 1, b)
	if err == nil || err == schema.ErrTooCostly {
		return m, err
	}
	if otherErr := other.validate(payload, 1, b); otherErr == nil || otherErr == schema.ErrTooCostly {
		return other, otherErr
	}
	return nil, err
}

// withoutIndexes is for serializers that write no indexes, such as that of KafkaJS. It returns the first message if the payload fits
// it, and otherwise the error about the indexes.
func (p *parsed) withoutIndexes(payload []byte, indexErr error, b *schema.Budget) (*message, []byte, error) {
	m, err := p.first()
	if err == nil {
		err = m.validate(payload, 1, b)
	}
	if err != nil && err != schema.ErrTooCostly {
		err = indexErr
	}
	return m, payload, err
}

func (p *parsed) first() (*message, error) {
	if len(p.top) == 0 || p.top[0].indexes == nil {
		return nil, dataError("the schema has no message")
	}
	return p.top[0], nil
}

// readIndexes reads a count and as many indexes, all as zig-zag varints. The count 0 stands for the first message.
//
// Java counts the messages that the text shows, and other serializers count all map entries too. If the two ways lead to different
// messages, m is that of the text, and other is not nil.
func (p *parsed) readIndexes(b []byte) (m, other *message, rest []byte, err error) {
	count, n := binary.Varint(b)
	if n <= 0 || count < 0 {
		return nil, nil, nil, dataError("the message indexes are missing or malformed")
	}
	b = b[n:]
	if count == 0 {
		m, err = p.first()
		return m, nil, b, err
	}
	for shown, described := p.top, p.top; count > 0; count-- {
		i, n := binary.Varint(b)
		m, other = messageAtIndex(shown, i), messageAtIndex(described, i)
		if n <= 0 || m == nil && other == nil {
			return nil, nil, nil, dataError("the message indexes name no message of the schema")
		}
		shown, described, b = nil, nil, b[n:]
		if m != nil {
			shown = m.nested
		}
		if other != nil {
			described = other.described
		}
	}
	if m == nil || m == other {
		return other, nil, b, nil
	}
	return m, other, b, nil
}

// messageAtIndex returns nil if there is no such message, or if it is a map entry.
func messageAtIndex(list []*message, i int64) *message {
	if i < 0 || i >= int64(len(list)) || list[i].indexes == nil {
		return nil
	}
	return list[i]
}

// named returns a message that a record can hold, by its name with or without the package.
func (p *parsed) named(name string) (*message, error) {
	if name == "" {
		return p.first()
	}
	for _, m := range []*message{p.messages[name], p.messages[join(p.packageName, name)]} {
		if m != nil && m.indexes != nil {
			return m, nil
		}
	}
	return nil, dataError("the schema has no message %.200q", name)
}

func (m *message) appendIndexes(dst []byte) []byte {
	if len(m.indexes) == 1 && m.indexes[0] == 0 {
		return append(dst, 0)
	}
	dst = binary.AppendVarint(dst, int64(len(m.indexes)))
	for _, i := range m.indexes {
		dst = binary.AppendVarint(dst, int64(i))
	}
	return dst
}
