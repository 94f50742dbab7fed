package jsonschema

import (
	"fmt"
	"slices"
)

// otherLevels ends the reasons against common changes that are compatible in the other direction.
const otherLevels = "; set the level to FORWARD (BACKWARD if the writer is the new schema), or to NONE for this one change"

// member compares a property or an item, of which only the reader or only the writer may have a declaration. noun is PROPERTY or ITEM.
func (r *report) member(noun, path string, rule *node, w *writer, inReader, inWriter bool) {
	switch inner := r.covers(rule, w); {
	case len(inner) == 0:
	case inReader == inWriter:
		r.include(path, inner)
	case inWriter && rule == nothing:
		r.add(noun+"_REMOVED_FROM_CLOSED_CONTENT_MODEL", path, "the writer declares it, and the reader has a closed content model without it")
	case inWriter:
		r.add(noun+"_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", path,
			"only the writer declares it, and the partially open content model of the reader does not accept all its values")
	case w.allowsAnything():
		r.add(noun+"_ADDED_TO_OPEN_CONTENT_MODEL", path,
			"only the reader declares it, and the writer has an open content model, so the writer's data may have any value there"+otherLevels)
	default:
		r.add(noun+"_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", path,
			"only the reader declares it, and the partially open content model of the writer allows other values there")
	}
}

func (r *report) array(n *node, w *writer) {
	c := r.comparison
	declared := 0
	for _, p := range w.parts {
		declared = max(declared, len(p.prefix))
	}
	rest := max(declared, len(n.prefix))
	for i := 0; i <= rest && i < w.sizes[arraySize].max && n.item(i) != nil && !r.full(); i++ {
		item := c.gather(w, allKinds, func(p *node) []*node { return []*node{p.item(i)} })
		switch {
		case i < rest:
			r.member("ITEM", fmt.Sprintf("[%d]", i), n.item(i), item, i < len(n.prefix), i < declared)
		case rest == 0:
			r.include("[]", c.covers(n.items, item))
		case c.isCovered(n.items, item):
		case n.items == nothing:
			r.add("ADDITIONAL_ITEMS_REMOVED", "", "the writer allows additional items, and the reader does not")
		default:
			r.add("ADDITIONAL_ITEMS_NARROWED", "", "the writer allows additional items that the reader does not accept")
		}
	}
	if n.uniqueItems && w.sizes[arraySize].max > 1 && !some(c, w.parts, func(p *node) bool { return p.uniqueItems }) {
		r.add("UNIQUE_ITEMS_ADDED", "", "the reader needs unique items, and the writer does not")
	}
	if n.contains != nil && !c.containsEnough(n, w) {
		r.add("CONTAINS_NARROWED", "", "the writer allows arrays that do not fit the keyword contains of the reader")
	}
}

func (c *comparison) containsEnough(n *node, w *writer) bool {
	atLeast := n.containsCount.min == 0 || some(c, w.parts, func(p *node) bool {
		return p.contains != nil && p.containsCount.min >= n.containsCount.min && c.isCovered(n.contains, c.writer(allKinds, p.contains))
	})
	return atLeast && (n.containsCount.max >= w.sizes[arraySize].max || some(c, w.parts, func(p *node) bool {
		return p.contains != nil && p.containsCount.max <= n.containsCount.max && c.isCovered(p.contains, c.writer(allKinds, n.contains))
	}))
}

func (r *report) object(n *node, w *writer) {
	c := r.comparison
	r.declaredProperties(n, w)
	every(c, n.patterns, func(p patternProperty) bool {
		if !c.coversUndeclared(n, p.pattern, p.schema, w) {
			r.add("ADDITIONAL_PROPERTIES_NARROWED", "", "the writer allows properties that match %s and that the reader does not accept",
				clip(p.pattern.text, maxQuotedBytes))
		}
		return !r.full()
	})
	switch {
	case n.additional == nil || c.coversUndeclared(n, nil, n.additional, w):
	case n.additional == nothing:
		r.add("ADDITIONAL_PROPERTIES_REMOVED", "", "the writer allows additional properties, and the reader does not"+otherLevels)
	default:
		r.add("ADDITIONAL_PROPERTIES_NARROWED", "", "the writer allows additional properties that the reader does not accept")
	}
	if n.propertyNames != nil && !c.isCovered(n.propertyNames, c.gather(w, stringKind, func(p *node) []*node { return []*node{p.propertyNames} })) {
		r.add("PROPERTY_NAMES_NARROWED", "", "the writer allows names of properties that the reader does not")
	}
	every(c, n.required, func(name string) bool {
		r.required(n, w, name)
		return !r.full()
	})
	every(c, n.dependencies, func(d dependency) bool {
		r.dependency(d, w)
		return !r.full()
	})
}

func (c *comparison) declares(n *node, name string) bool {
	return c.spend(searchSteps(name, len(n.properties))) && n.property(name) != nil
}

func (c *comparison) writerDeclares(w *writer, name string) bool {
	return some(c, w.parts, func(p *node) bool { return c.declares(p, name) })
}

// declaredProperties compares the properties that the reader or the writer names.
func (r *report) declaredProperties(n *node, w *writer) {
	c := r.comparison
	compare := func(name string, inReader, inWriter bool) bool {
		certain, possible := c.propertyRules(n, name)
		return every(c, append(certain, possible...), func(rule *node) bool {
			r.member("PROPERTY", name, rule, c.property(w, name), inReader, inWriter)
			return !r.full()
		})
	}
	every(c, n.properties, func(p property) bool { return compare(p.name, true, c.writerDeclares(w, p.name)) })
	if n.additional != nil || n.patterns != nil {
		every(c, w.parts, func(part *node) bool {
			return every(c, part.properties, func(p property) bool { return c.declares(n, p.name) || compare(p.name, false, true) })
		})
	}
}

// coversUndeclared reports whether rule accepts the properties that nobody names and that match e. A nil e stands for those that match
// no pattern of n.
func (c *comparison) coversUndeclared(n *node, e *expression, rule *node, w *writer) bool {
	covered := func(written *node) bool { return c.isCovered(rule, c.writer(allKinds, written)) }
	irrelevant := func(p patternProperty) bool {
		if e != nil {
			return c.spend(4*(len(e.text)+len(p.pattern.text))) && e.excludes(p.pattern)
		}
		return some(c, n.patterns, func(own patternProperty) bool { return c.samePattern(own.pattern, p.pattern) })
	}
	return covered(anything) || some(c, w.parts, func(part *node) bool {
		if e != nil && some(c, part.patterns, func(p patternProperty) bool { return c.samePattern(e, p.pattern) && covered(p.schema) }) {
			return true
		}
		return part.additional != nil && covered(part.additional) &&
			every(c, part.patterns, func(p patternProperty) bool { return irrelevant(p) || covered(p.schema) })
	})
}

func (c *comparison) requires(w *writer, name string) bool {
	return c.spend(4+len(name)/16) && w.required[name]
}

func (r *report) required(n *node, w *writer, name string) {
	if r.requires(w, name) {
		return
	}
	rule, note := "REQUIRED_ATTRIBUTE_ADDED", ""
	if r.declares(n, name) {
		if !r.writerDeclares(w, name) && !r.property(w, name).allowsAnything() {
			rule = "REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL"
		}
		if n.property(name).hasDefault {
			note = "; validators do not fill in its default, so make it optional"
		}
	}
	r.add(rule, name, "the reader requires the property, and the writer does not%s", note)
}

func (r *report) dependency(d dependency, w *writer) {
	c := r.comparison
	if c.property(w, d.name).kinds == 0 {
		return
	}
	required, schemas := []string{d.name}, []*node(nil)
	every(c, w.parts, func(p *node) bool {
		return every(c, p.dependencies, func(own dependency) bool {
			if c.spend(len(d.name)/32) && own.name == d.name && c.spend(16*len(own.required)) {
				required, schemas = append(required, own.required...), append(schemas, own.schema)
			}
			return true
		})
	})
	every(c, d.required, func(name string) bool {
		if c.spend(len(required)*(1+len(name)/32)) && !c.requires(w, name) && !slices.Contains(required, name) {
			r.add("DEPENDENCY_ARRAY"+change(len(required) > 1, "_EXTENDED"), d.name,
				"with this property the reader requires %.100q, and the writer does not", name)
		}
		return !r.full()
	})
	if d.schema == nil {
		return
	}
	if inner := c.covers(d.schema, c.narrow(w, objectKind, schemas...)); len(inner) > 0 && schemas == nil {
		r.add("DEPENDENCY_SCHEMA_ADDED", d.name, "with this property the reader applies a schema, and the writer does not")
	} else {
		r.include("", inner)
	}
}
