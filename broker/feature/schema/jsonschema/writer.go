package jsonschema

import (
	"cmp"
	"encoding/binary"
	"slices"
)

// writer is the set of the values of some kinds that fit all of some nodes. A comparison has one *writer for each such set.
type writer struct {
	kinds kinds
	parts []*node // closed under allOf
	// undecided is an anyOf or a oneOf of a part, none of whose alternatives is a part. It is nil if there is none.
	undecided []*node
	excluded  []*node // no value fits any of these
	required  map[string]bool
	sizes     [3]span
}

// writer returns the values of the kinds that fit all nodes. It ignores those that are nil.
func (c *comparison) writer(k kinds, nodes ...*node) *writer {
	parts, isPart := c.withAllOf(nodes)
	for _, p := range parts {
		if l := c.lower(p); l.exact && !isPart[l.node] {
			parts = append(parts, l.node)
		}
		k &= p.kinds
		if p.multipleOf != nil && p.multipleOf.isInteger() {
			k &^= fractionKind
		}
	}
	for _, p := range parts {
		c.nodeIDs[p] = cmp.Or(c.nodeIDs[p], uint32(len(c.nodeIDs)+1))
	}
	slices.SortFunc(parts, func(a, b *node) int { return cmp.Compare(c.nodeIDs[a], c.nodeIDs[b]) })
	key := []byte{byte(k)}
	for _, p := range parts {
		key = binary.BigEndian.AppendUint32(key, c.nodeIDs[p])
	}
	w := c.writers[string(key)]
	if w == nil {
		w = &writer{kinds: k, parts: parts, sizes: anything.sizes}
		c.writers[string(key)] = w
		every(c, parts, func(p *node) bool { return c.spend(w.learn(p, isPart)) })
	}
	return w
}

// narrow returns the values of w that have one of the kinds and fit the nodes.
func (c *comparison) narrow(w *writer, k kinds, nodes ...*node) *writer {
	if w.kinds&k == w.kinds && len(nodes) == 0 {
		return w
	}
	return c.writer(w.kinds&k, slices.Concat(w.parts, nodes)...)
}

// withAllOf returns the nodes with all that they include through allOf and $ref, as a list and as a set.
func (c *comparison) withAllOf(nodes []*node) (all []*node, set map[*node]bool) {
	set = map[*node]bool{}
	c.spend(40)
	for pending := slices.Clone(nodes); len(pending) > 0 && c.spend(4); pending = pending[1:] {
		if n := pending[0]; n != nil && !set[n] && c.spend(60+len(all)/8+8*len(n.allOf)) {
			set[n], all, pending = true, append(all, n), append(pending, n.allOf...)
		}
	}
	return all, set
}

// learn adds what follows from one part, and returns the steps that it took.
func (w *writer) learn(p *node, isPart map[*node]bool) (steps int) {
	chosen := func(n *node) bool { return isPart[n] }
	if w.undecided == nil && p.anyOf != nil && !slices.ContainsFunc(p.anyOf, chosen) {
		w.undecided = p.anyOf
	}
	if i := slices.IndexFunc(p.oneOf, chosen); i >= 0 {
		w.excluded = append(append(w.excluded, p.oneOf[:i]...), p.oneOf[i+1:]...)
	} else if w.undecided == nil {
		w.undecided = p.oneOf
	}
	if p.not != nil {
		w.excluded = append(w.excluded, p.not)
	}
	if w.required == nil && p.required != nil {
		w.required = map[string]bool{}
	}
	for _, name := range p.required {
		w.required[name] = true
		steps += 30 + len(name)/16
	}
	sizes := p.sizes
	sizes[objectSize].min = max(sizes[objectSize].min, len(w.required))
	if p.additional == nothing && p.patterns == nil {
		sizes[objectSize].max = min(sizes[objectSize].max, len(p.properties))
	}
	if p.items == nothing {
		sizes[arraySize].max = min(sizes[arraySize].max, len(p.prefix))
	}
	for i, s := range sizes {
		w.sizes[i] = span{max(w.sizes[i].min, s.min), min(w.sizes[i].max, s.max)}
	}
	return steps + goalSteps + 4*len(p.anyOf) + 10*len(p.oneOf)
}

func (w *writer) allowsAnything() bool {
	return !slices.ContainsFunc(w.parts, func(p *node) bool { return !p.acceptsAnything() })
}

// constants holds null, true and false.
var constants = &document{text: "nulltruefalse", tokens: []token{
	{kind: nullKind, size: 4, next: 1}, {kind: booleanKind, from: 4, size: 4, next: 2}, {kind: booleanKind, from: 8, size: 5, next: 3},
}}

// candidates returns a list that contains all values of w, or nil.
func (c *comparison) candidates(w *writer) []value {
	if w.kinds&^(nullKind|booleanKind) == 0 {
		return []value{{constants, 0}, {constants, 1}, {constants, 2}}
	}
	c.spend(len(w.parts))
	if i := slices.IndexFunc(w.parts, func(p *node) bool { return p.enum != nil }); i >= 0 {
		return w.parts[i].enum
	}
	return nil
}

// mayFit reports whether x fits n, or whether that is not known.
func (c *comparison) mayFit(n *node, x value) bool { return c.run(n, x) || c.undecided }

func (c *comparison) mayWrite(w *writer, x value) bool {
	return w.kinds&x.kind() != 0 && every(c, w.parts, func(p *node) bool { return c.mayFit(p, x) })
}

// propertyRules returns the subschemas of n that apply to a property, and those that may apply depending on an unsupported pattern.
func (c *comparison) propertyRules(n *node, name string) (certain, possible []*node) {
	if !c.spend(10 + searchSteps(name, len(n.properties)) + 8*len(n.patterns)) {
		return nil, nil
	}
	if rule := n.property(name); rule != nil {
		certain = append(certain, rule)
	}
	for _, p := range n.patterns {
		if p.pattern.unsupported {
			possible = append(possible, p.schema)
		} else if c.find(p.pattern, name) {
			certain = append(certain, p.schema)
		}
	}
	switch {
	case certain != nil || n.additional == nil:
		return certain, possible
	case possible != nil:
		return nil, append(possible, n.additional)
	}
	return []*node{n.additional}, nil
}

// property returns the values that a property may have.
func (c *comparison) property(w *writer, name string) *writer {
	return c.gather(w, allKinds, func(p *node) []*node {
		certain, _ := c.propertyRules(p, name)
		return certain
	})
}

// gather returns the values of the kinds that fit what pick returns for each part.
func (c *comparison) gather(w *writer, k kinds, pick func(part *node) []*node) *writer {
	var nodes []*node
	every(c, w.parts, func(p *node) bool {
		nodes = append(nodes, pick(p)...)
		return true
	})
	return c.writer(k, nodes...)
}

// lowering expresses the keywords unevaluatedProperties and unevaluatedItems of a node with additionalProperties and items.
type lowering struct {
	node *node // nil if there are none
	// exact is false if conditional subschemas may evaluate more. The node is then too strict.
	exact bool
}

func (c *comparison) lower(n *node) lowering {
	if l, known := c.lowered[n]; known || n.unevaluatedProperties == nil && n.unevaluatedItems == nil {
		return l
	}
	l := lowering{node: newNode(allKinds), exact: true}
	l.node.additional, l.node.items = n.unevaluatedProperties, n.unevaluatedItems
	parts, _ := c.withAllOf([]*node{n})
	for _, p := range parts {
		if !c.spend(4*goalSteps + 60*(len(p.properties)+len(p.patterns)+len(p.prefix)+len(p.dependencies))) {
			break
		}
		l.absorb(p, p != n)
	}
	slices.SortFunc(l.node.properties, func(a, b property) int {
		c.spend(len(a.name) / 32)
		return cmp.Compare(a.name, b.name)
	})
	// A shape of its own keeps the node from counting as equivalent to any other.
	l.node.shape[1] = 1
	binary.BigEndian.PutUint32(l.node.shape[2:], uint32(len(c.lowered)))
	c.lowered[n] = l
	return l
}

// absorb exempts what p evaluates.
func (l *lowering) absorb(p *node, nested bool) {
	for _, e := range p.properties {
		l.node.properties = append(l.node.properties, property{e.name, anything})
	}
	for _, e := range p.patterns {
		l.node.patterns = append(l.node.patterns, patternProperty{e.pattern, anything})
	}
	for len(l.node.prefix) < len(p.prefix) {
		l.node.prefix = append(l.node.prefix, anything)
	}
	if p.additional != nil || nested && p.unevaluatedProperties != nil {
		l.node.additional = nil
	}
	if p.items != nil || nested && p.unevaluatedItems != nil {
		l.node.items = nil
	}
	if p.anyOf != nil || p.oneOf != nil || p.condition != nil || p.dynamic != nil || p.contains != nil ||
		slices.ContainsFunc(p.dependencies, func(d dependency) bool { return d.schema != nil }) {
		l.exact = false
	}
}
