package selector

import (
	"bytes"
	"slices"
)

// compiler builds typed nodes for the parser. It keeps the first error and goes on, so its methods need no checks.
type compiler struct {
	text    string
	headers []string
	paths   []Path
	err     *Error
}

func (c *compiler) fail(offset int, format string, args ...any) {
	if c.err == nil {
		c.err = errorAt(c.text, offset, format, args...)
	}
}

// combine returns a node with the given operands, of which there is at least one.
func combine(op operation, operands ...*node) *node {
	return &node{op: op, offset: operands[0].offset, operands: operands}
}

var orderings = map[string]ordering{
	"=": equal, "<>": less | greater, "!=": less | greater, "<": less, "<=": less | equal, ">": greater, ">=": greater | equal,
}

// compare chooses how two operands are compared.
func (c *compiler) compare(left *node, accepted ordering, right *node) *node {
	either := func(k kind) bool { return left.op.kind() == k || right.op.kind() == k }
	ordered := accepted != equal && accepted != less|greater
	var n *node
	switch {
	case either(kindCondition) && !ordered:
		n = combine(opCompareTruths, c.asCondition(left), c.asCondition(right))
	case either(kindCondition), either(kindNumber), ordered && left.op != opString && right.op != opString:
		n = combine(opCompareNumbers, c.asNumber(left), c.asNumber(right))
	case ordered:
		n = combine(opOrderTexts, left, right).withInstants(dateOnly)
	default:
		n = combine(opEqualTexts, left, right).withInstants(dateAndTime)
	}
	n.accepted = accepted
	return n
}

// withInstants makes a test of texts compare instants, if its operands include a field, and a string in at least the given notation.
func (n *node) withInstants(least notation) *node {
	if slices.ContainsFunc(n.operands, func(o *node) bool { return o.op == opField }) &&
		slices.ContainsFunc(n.operands, func(o *node) bool { return o.instant.notation >= least }) {
		n.instants = least
	}
	return n
}

// addItem adds an item to the list of an IN.
func (c *compiler) addItem(items []*node, item *node, offset int) []*node {
	items = append(items, item)
	if item.op != opString && item.op != opNumber || item.op != items[0].op {
		c.fail(offset, "expected a list of only strings or only numbers")
	}
	return items
}

func (c *compiler) in(left *node, items []*node) *node {
	if items[0].op == opNumber {
		return combine(opInNumbers, append([]*node{c.asNumber(left)}, items...)...)
	}
	slices.SortFunc(items, func(a, b *node) int { return bytes.Compare(a.bytes, b.bytes) })
	return combine(opInTexts, append([]*node{c.asText(left)}, items...)...).withInstants(dateAndTime)
}

var arithmetic = map[string]operation{"+": opAdd, "-": opSubtract, "*": opMultiply, "/": opDivide, "%": opRemainder}

func (c *compiler) number(text string, offset int) *node {
	n := &node{op: opNumber, offset: offset, constant: parseNumber([]byte(text))}
	if n.constant.form == null {
		c.fail(offset, "expected a number of at most %d characters, with an exponent of at most two digits", maxNumberBytes)
	}
	return n
}

func (c *compiler) header(name string, offset int) *node {
	i := slices.Index(c.headers, name)
	switch {
	case i >= 0:
	case len(c.headers) == MaxHeaders:
		c.fail(offset, "more than %d different headers", MaxHeaders)
	default:
		i, c.headers = len(c.headers), append(c.headers, name)
	}
	return &node{op: opHeader, offset: offset, index: i}
}

func (c *compiler) field(text string, offset int) *node {
	path, _ := scanPath(text)
	i := slices.IndexFunc(c.paths, path.equal)
	switch {
	case i >= 0:
	case len(c.paths) == MaxFields:
		c.fail(offset, "more than %d different fields", MaxFields)
	default:
		i, c.paths = len(c.paths), append(c.paths, path)
	}
	return &node{op: opField, offset: offset, index: i}
}

// asCondition, asNumber and asText convert a header, a field or the key, and refuse any other node of the wrong kind.

func (c *compiler) asCondition(n *node) *node { return c.convert(n, opTextAsTruth) }
func (c *compiler) asNumber(n *node) *node    { return c.convert(n, opTextAsNumber) }

func (c *compiler) asText(n *node) *node {
	c.require(n, kindText)
	return n
}

func (c *compiler) convert(n *node, conversion operation) *node {
	if n.op == opHeader || n.op == opField || n.op == opKey {
		return combine(conversion, n)
	}
	c.require(n, conversion.kind())
	return n
}

func (c *compiler) require(n *node, k kind) {
	if n.op.kind() != k {
		c.fail(n.offset, "expected %s, found %s", k, n.op.kind())
	}
}
