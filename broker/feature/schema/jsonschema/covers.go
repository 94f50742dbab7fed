package jsonschema

import (
	"cmp"
	"fmt"
	"slices"
)

// covers returns why the reader n may not accept all values of w. A nil reader accepts all.
func (c *comparison) covers(n *node, w *writer) reasons {
	if n == nil || w.kinds == 0 || n.acceptsAnything() {
		return nil
	}
	n = c.target(n)
	return c.prove(goal{relation: covering, node: n, writer: w}, func() reasons {
		if some(c, w.parts, func(p *node) bool { return c.same(n, p) }) {
			return nil
		}
		r := report{comparison: c}
		if values := c.candidates(w); values != nil {
			r.values(n, w, values)
			return r.found
		}
		r.keywords(n, w)
		if len(r.found) == 0 || w.undecided == nil {
			return r.found
		}
		// Only the first alternative that fails is reported, or several unions would multiply the work.
		var found reasons
		every(c, w.undecided, func(alternative *node) bool {
			found = c.covers(n, c.narrow(w, allKinds, alternative))
			return len(found) == 0
		})
		return found
	})
}

func (c *comparison) isCovered(n *node, w *writer) bool { return len(c.covers(n, w)) == 0 }

// values compares a writer that has few values.
func (r *report) values(n *node, w *writer, values []value) {
	for _, x := range values {
		if r.full() {
			return
		}
		if !r.mayWrite(w, x) || r.run(n, x) {
			continue
		}
		switch {
		case r.failure.at == x && r.failure.types != 0:
			r.typeChanged(r.failure.types, x.kind(), w)
		case r.budget.Steps >= 0:
			text := string(x.appendJSON(nil, false))
			r.spend(len(text))
			r.add("ENUM_ARRAY_NARROWED", "", "the writer allows the value %s, and the reader does not", clip(text, maxQuotedBytes))
		}
	}
}

func (r *report) typeChanged(read, unread kinds, w *writer) {
	rule := "TYPE_CHANGED"
	if read&w.kinds != 0 && r.candidates(w) == nil || unread == fractionKind && read&integerKind != 0 {
		rule = "TYPE_NARROWED"
	}
	r.add(rule, "", "the writer allows the type %v, and the reader only %s", unread, cmp.Or(read.String(), "the absence of the value"))
}

// keywords compares each keyword of n with what is certain about w.
func (r *report) keywords(n *node, w *writer) {
	if unread := w.kinds &^ n.kinds; unread != 0 {
		r.typeChanged(n.kinds, unread, w)
	}
	shared := w.kinds & n.kinds
	if shared == 0 {
		return
	}
	if n.enum != nil {
		r.add("TYPE_NARROWED", "", "the reader allows only certain values, and the writer allows others")
	}
	for i, m := range measures {
		if shared&m.kind != 0 {
			r.size(n.sizes[i], w.sizes[i], m.rule, m.unit)
		}
	}
	if shared&numberKinds != 0 {
		r.bounds(n, w)
		r.multipleOf(n, w)
	}
	if shared&stringKind != 0 && n.pattern != nil {
		r.pattern(n.pattern, w)
	}
	if shared&arrayKind != 0 {
		r.array(n, w)
	}
	if shared&objectKind != 0 {
		r.object(n, w)
	}
	r.applicators(n, r.narrow(w, shared))
}

// change returns the end of the name of a rule.
func change(writerHasKeyword bool, how string) string {
	if writerHasKeyword {
		return how
	}
	return "_ADDED"
}

func (r *report) size(read, written span, rule, unit string) {
	if written.min < read.min {
		r.add("MIN_"+rule+change(written.min > 0, "_INCREASED"), "", "the reader needs at least %d %s, and the writer allows fewer", read.min, unit)
	}
	if written.max > read.max {
		r.add("MAX_"+rule+change(written.max < unlimited, "_DECREASED"), "", "the reader allows at most %d %s, and the writer more", read.max, unit)
	}
}

// isWithin reports whether b allows all numbers of w.
func (c *comparison) isWithin(w *writer, b bound) bool {
	return some(c, w.parts, func(p *node) bool {
		return some(c, p.bounds, func(own bound) bool {
			c.spend(40 + len(own.limit.text))
			return own.implies(b) || w.kinds&fractionKind == 0 && own.forIntegers().implies(b)
		})
	})
}

func (r *report) bounds(n *node, w *writer) {
	for _, b := range n.bounds {
		if r.isWithin(w, b) {
			continue
		}
		rule, how := "MINIMUM", "_INCREASED"
		if b.direction < 0 {
			rule, how = "MAXIMUM", "_DECREASED"
		}
		if b.exclusive {
			rule = "EXCLUSIVE_" + rule
		}
		bounded := some(r.comparison, w.parts, func(p *node) bool {
			return slices.ContainsFunc(p.bounds, func(own bound) bool { return own.direction == b.direction })
		})
		requirement := fmt.Sprintf(b.requirement(), clip(b.limit.text, maxQuotedBytes))
		r.add(rule+change(bounded, how), "", "for the reader the number %s, and the writer allows others", requirement)
	}
}

func (r *report) multipleOf(n *node, w *writer) {
	if n.multipleOf == nil || w.kinds&fractionKind == 0 && parseNumber("1").isMultipleOf(*n.multipleOf) {
		return
	}
	rule := "MULTIPLE_OF_ADDED"
	for _, p := range w.parts {
		switch {
		case p.multipleOf == nil || !r.spend(300):
		case p.multipleOf.isMultipleOf(*n.multipleOf):
			return
		case n.multipleOf.isMultipleOf(*p.multipleOf):
			rule = "MULTIPLE_OF_EXPANDED"
		default:
			rule = "MULTIPLE_OF_CHANGED"
		}
	}
	r.add(rule, "", "the reader needs a multiple of %s, and the writer allows other numbers", clip(n.multipleOf.text, maxQuotedBytes))
}

func (c *comparison) samePattern(a, b *expression) bool {
	return c.spend(1+len(a.text)/32) && b != nil && a.text == b.text
}

func (r *report) pattern(e *expression, w *writer) {
	if !some(r.comparison, w.parts, func(p *node) bool { return r.samePattern(e, p.pattern) }) {
		had := some(r.comparison, w.parts, func(p *node) bool { return p.pattern != nil })
		r.add("PATTERN"+change(had, "_CHANGED"), "", "the reader has the pattern %s, and the writer does not", clip(e.text, maxQuotedBytes))
	}
}

func (r *report) applicators(n *node, w *writer) {
	every(r.comparison, n.allOf, func(part *node) bool {
		r.include("", r.covers(part, w))
		return !r.full()
	})
	r.include("", r.covers(r.lower(n).node, w))
	for k := range w.kinds.each {
		if n.anyOf != nil {
			r.union(n.anyOf, false, r.narrow(w, k))
		}
		if n.oneOf != nil {
			r.union(n.oneOf, true, r.narrow(w, k))
		}
	}
	if n.not != nil && !r.disjoint(n.not, w) {
		r.add("NOT_TYPE_EXTENDED", "", "the keyword not of the reader excludes values that the writer may allow")
	}
	if n.condition != nil {
		r.conditional(n, w)
	}
	if n.dynamic != nil {
		r.add("DYNAMIC_REFERENCE", "", "the reader has a dynamic reference with several targets, which cannot be compared")
	}
}

// union compares a writer of one kind with the alternatives of an anyOf or, if exclusive, of a oneOf.
func (r *report) union(alternatives []*node, exclusive bool, w *writer) {
	c := r.comparison
	// Most alternatives do not change, and finding an equivalent one is cheap.
	chosen := slices.IndexFunc(alternatives, func(a *node) bool { return some(c, w.parts, func(p *node) bool { return c.same(a, p) }) })
	if chosen < 0 {
		chosen = slices.IndexFunc(alternatives, func(a *node) bool { return !c.spend(2) || c.isCovered(a, w) })
	}
	if chosen >= 0 && !exclusive {
		return
	}
	var overlapping []int
	for i := 0; i < len(alternatives) && len(overlapping) < 2 && c.spend(2); i++ {
		if i != chosen && !c.disjoint(alternatives[i], w) {
			overlapping = append(overlapping, i)
		}
	}
	if chosen < 0 && overlapping == nil {
		overlapping = c.ofSameType(alternatives, w.kinds)
	}
	switch {
	case chosen >= 0 && overlapping == nil:
	case chosen >= 0:
		r.add("COMBINED_TYPE_SUBSCHEMAS_CHANGED", "", "a value of the writer may fit both alternatives %d and %d of the reader's oneOf; "+
			"use anyOf, or require a property that tells them apart", min(chosen, overlapping[0])+1, max(chosen, overlapping[0])+1)
	case len(overlapping) == 1:
		r.include("", c.covers(alternatives[overlapping[0]], w))
	default:
		r.add("SUM_TYPE_NARROWED", "", "no alternative of the reader accepts all values of type %v that the writer allows", w.kinds)
	}
}

// ofSameType returns the indexes of the alternatives that allow the kind. All numbers count as one kind.
func (c *comparison) ofSameType(alternatives []*node, k kinds) (indexes []int) {
	if k&numberKinds != 0 {
		k = numberKinds
	}
	for i, a := range alternatives {
		if c.spend(2) && c.target(a).kinds&k != 0 {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

func (r *report) conditional(n *node, w *writer) {
	c := r.comparison
	met, unmet := w, w
	for _, p := range w.parts {
		if c.spend(2) && p.condition != nil && c.same(n.condition, p.condition) {
			met, unmet = c.narrow(met, allKinds, p.condition, p.then), c.narrow(unmet, allKinds, p.otherwise)
		}
	}
	if !c.disjoint(n.condition, w) {
		r.include("", c.covers(n.then, met))
	}
	if n.otherwise != nil && !c.isCovered(n.condition, w) {
		r.include("", c.covers(n.otherwise, unmet))
	}
}
