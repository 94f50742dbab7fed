package jsonschema

import (
	"fmt"
	"slices"

	"millrace/broker/feature/schema"
)

// The limits of CanRead. A goal or a reason costs about as many steps as it takes bytes.
const (
	maxCompareSteps = 60_000_000
	maxGoalNesting  = 4000
	goalSteps       = 150
)

type reasons = []schema.Incompatibility

// comparison proves relations between the nodes of two schemas. Every method may fail to prove what is true, and none proves what is
// false, unless the budget is used up.
type comparison struct {
	validator // for the values of enums; it holds the budget
	attempts  map[goal]*attempt
	proved    []goal // in order, so that those that rest on a failed assumption can be withdrawn
	nesting   int

	nodeIDs map[*node]uint32
	writers map[string]*writer
	lowered map[*node]lowering
}

// goal is a statement about a node and either a writer or another node.
type goal struct {
	relation relation
	node     *node
	writer   *writer
	other    *node
}

type relation uint8

const (
	covering relation = iota
	disjointness
	equivalence
)

type attempt struct {
	reasons reasons
	assumed bool // another goal has used the result
}

// unproved is the result of a goal whose reasons nobody reads.
var unproved = reasons{{}}

func (p *parsed) CanRead(other schema.Schema) []schema.Incompatibility {
	w := other.(*parsed)
	c := comparison{
		validator: validator{budget: schema.Budget{Steps: maxCompareSteps}, detached: true},
		attempts:  map[goal]*attempt{}, nodeIDs: map[*node]uint32{}, writers: map[string]*writer{}, lowered: map[*node]lowering{},
	}
	var found reasons
	if !slices.Equal(p.importNames, w.importNames) || !slices.EqualFunc(p.documents, w.documents, c.sameDocument) {
		found = slices.Clone(c.covers(p.root, c.writer(allKinds, w.root)))
	}
	if c.budget.Steps < 0 {
		return reasons{{Rule: "COMPARISON_TOO_COSTLY", Description: "comparing the reader with the writer takes too much work"}}
	}
	return found
}

func (c *comparison) sameDocument(a, b *document) bool {
	return compare(a.root(), b.root(), &c.budget) == 0
}

func (c *comparison) spend(steps int) bool { return c.budget.Spend(steps) }

// prove returns the result of try, which it calls once for each goal. A goal that depends on itself is assumed to hold. That is an
// induction on the size of values, because only a property or an item leads back to the same goal.
func (c *comparison) prove(g goal, try func() reasons) reasons {
	if c.nesting == maxGoalNesting {
		c.budget.Steps = -1
	}
	if !c.spend(10) {
		return unproved
	}
	if a := c.attempts[g]; a != nil {
		a.assumed = true
		return a.reasons
	}
	c.spend(goalSteps)
	a, before := &attempt{}, len(c.proved)
	c.attempts[g] = a
	c.nesting++
	a.reasons = slices.Clip(try())
	c.nesting--
	switch {
	case len(a.reasons) == 0:
		c.proved = append(c.proved, g)
	case a.assumed:
		for _, later := range c.proved[before:] {
			delete(c.attempts, later)
		}
		c.proved = c.proved[:before]
	}
	return a.reasons
}

// holds is prove for a goal without reasons.
func (c *comparison) holds(g goal, try func() bool) bool {
	return len(c.prove(g, func() reasons {
		if try() {
			return nil
		}
		return unproved
	})) == 0
}

// every reports whether f holds for all elements. Like some, it stops when the budget is used up.
func every[T any](c *comparison, list []T, f func(T) bool) bool {
	return !slices.ContainsFunc(list, func(e T) bool { return !c.spend(2) || !f(e) })
}

// some reports whether f holds for an element.
func some[T any](c *comparison, list []T, f func(T) bool) bool {
	return slices.ContainsFunc(list, func(e T) bool { return !c.spend(2) || f(e) })
}

// target skips nodes that have only a $ref.
func (c *comparison) target(n *node) *node {
	for n.isAlias && c.spend(1) {
		n = n.allOf[0]
	}
	return n
}

// same reports whether two nodes differ only in annotations and in the use of $ref.
func (c *comparison) same(a, b *node) bool {
	a, b = c.target(a), c.target(b)
	if a.shape != b.shape || len(a.children) != len(b.children) || a.dynamic != nil || b.dynamic != nil {
		return false
	}
	return len(a.children) == 0 || c.holds(goal{relation: equivalence, node: a, other: b}, func() bool {
		return slices.EqualFunc(a.children, b.children, func(a, b *node) bool { return c.spend(4) && c.same(a, b) })
	})
}

// report collects the reasons of one goal.
type report struct {
	*comparison
	found reasons
}

func (r *report) full() bool { return len(r.found) == schema.MaxReasons || r.budget.Steps < 0 }

func (r *report) add(rule, path, format string, args ...any) {
	if !r.full() {
		r.include(path, reasons{{Rule: rule, Description: fmt.Sprintf(format, args...)}})
	}
}

// include adds the reasons of a part of the value.
func (r *report) include(path string, inner reasons) {
	for _, reason := range inner {
		reason.Path = joinPath(clip(path, maxQuotedBytes), reason.Path)
		if !r.full() && r.spend(goalSteps+len(reason.Path)) && !slices.Contains(r.found, reason) {
			r.found = append(r.found, reason)
		}
	}
}
