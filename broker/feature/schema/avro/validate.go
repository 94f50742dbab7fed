package avro

import "millrace/broker/feature/schema"

// Validate does not allocate if the data is valid.
func (s *parsed) Validate(d schema.Data, b *schema.Budget) error {
	c := cursor{data: d.Payload, steps: b.Steps}
	ok := s.isRawBytes() || c.skip(s.root, 0) && c.atEnd()
	if !b.Spend(b.Steps-c.steps) || !ok {
		return c.err(b)
	}
	return nil
}

// skip checks one value. depth counts the records, arrays and maps around it.
func (c *cursor) skip(n *node, depth int) (ok bool) {
	if n.kind == kindUnion {
		i, ok := c.index(len(n.children), "branches of the union")
		if !ok {
			return false
		}
		n = n.children[i]
	}
	if c.steps -= 2; c.steps < 0 {
		return false
	}
	switch n.kind {
	case kindNull:
		ok = true
	case kindBoolean:
		_, ok = c.boolean()
	case kindInt:
		_, ok = c.int()
	case kindLong:
		_, ok = c.long()
	case kindFloat:
		_, ok = c.fixed(4)
	case kindDouble:
		_, ok = c.fixed(8)
	case kindBytes:
		_, ok = c.bytes()
	case kindString:
		_, ok = c.string()
	case kindEnum:
		_, ok = c.index(len(n.members), "symbols of the enum")
	case kindFixed:
		_, ok = c.fixed(n.size)
	default:
		ok = c.skipChildren(n, depth+1)
	}
	return ok
}

func (c *cursor) skipChildren(n *node, depth int) bool {
	if depth > schema.MaxDepth {
		return c.tooDeep()
	}
	var b block
	switch n.kind {
	case kindRecord:
		for i, child := range n.children {
			if !c.skip(child, depth) {
				return c.inField(n.members[i])
			}
		}
		return true
	case kindArray:
		for i := 0; c.next(&b); i++ {
			if !c.skip(n.children[0], depth) {
				return c.inItem(i)
			}
		}
	default:
		for c.next(&b) {
			key, ok := c.string()
			if !ok {
				return false
			}
			if !c.skip(n.children[0], depth) {
				return c.inEntry(string(key))
			}
		}
	}
	return b.ended
}
