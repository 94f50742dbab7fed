package jsonschema

// disjoint reports whether it is certain that no value of w fits n.
func (c *comparison) disjoint(n *node, w *writer) bool {
	n = c.target(n)
	return n.kinds&w.kinds == 0 || c.holds(goal{relation: disjointness, node: n, writer: w}, func() bool {
		if values := c.candidates(w); values != nil {
			return !some(c, values, func(x value) bool { return c.mayWrite(w, x) && c.mayFit(n, x) })
		}
		if n.enum != nil {
			return !some(c, n.enum, func(x value) bool { return c.mayWrite(w, x) && c.mayFit(n, x) })
		}
		apart := func(part *node) bool { return c.disjoint(part, w) }
		return c.contradicts(n, w) || some(c, n.allOf, apart) ||
			n.anyOf != nil && every(c, n.anyOf, apart) || n.oneOf != nil && every(c, n.oneOf, apart) ||
			n.not != nil && c.isCovered(n.not, c.narrow(w, n.kinds)) ||
			some(c, w.excluded, func(e *node) bool { return c.same(e, n) }) ||
			some(c, w.excluded, func(e *node) bool { return c.isCovered(e, c.writer(w.kinds, n)) }) ||
			w.undecided != nil && every(c, w.undecided, func(a *node) bool { return c.disjoint(n, c.narrow(w, allKinds, a)) })
	})
}

// contradicts reports whether n has, for each kind that it shares with w, a keyword that no value of w satisfies.
func (c *comparison) contradicts(n *node, w *writer) bool {
	shared := n.kinds & w.kinds
	for i, m := range measures {
		if n.sizes[i].min > w.sizes[i].max || n.sizes[i].max < w.sizes[i].min {
			shared &^= m.kind
		}
	}
	if some(c, n.bounds, func(b bound) bool { return c.isWithin(w, b.opposite()) }) {
		shared &^= numberKinds
	}
	if shared != objectKind {
		return shared == 0
	}
	differs := func(name string) bool {
		certain, _ := c.propertyRules(n, name)
		written := c.property(w, name)
		return written.kinds == 0 || some(c, certain, func(rule *node) bool { return c.disjoint(rule, written) })
	}
	return some(c, n.required, differs) || some(c, w.parts, func(p *node) bool { return some(c, p.required, differs) })
}
