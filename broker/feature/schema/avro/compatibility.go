package avro

import (
	"fmt"
	"slices"
	"strings"

	"millrace/broker/feature/schema"
)

const (
	// comparisonSteps suffices for the largest schemas, unless their types pair up in very many ways.
	comparisonSteps = 1 << 24
	// pairSteps is the cost of a pair, in time and in bytes.
	pairSteps = 64
)

// CanRead names the rules as Avro's Java library does.
func (s *parsed) CanRead(writer schema.Schema) []schema.Incompatibility {
	w := writer.(*parsed)
	c := comparison{budget: schema.Budget{Steps: comparisonSteps}, seen: map[[2]*node]bool{}}
	c.compare(s.root, w.root, nil)
	for i := 0; i < len(c.records) && !c.stopped(); i++ {
		c.compareFields(c.records[i])
	}
	if c.budget.Steps < 0 && len(c.reasons) < schema.MaxReasons {
		return append(c.reasons, schema.Incompatibility{Rule: "TOO_COMPLEX", Description: "comparing the reader with the writer takes too much work"})
	}
	return c.reasons
}

// comparison visits each pair of named types once, so it reports a fault only for the shortest path to it. Records wait in a queue,
// because a chain of them may be far longer than the nesting of either text.
type comparison struct {
	budget  schema.Budget
	seen    map[[2]*node]bool
	records []recordPair
	reasons []schema.Incompatibility
}

type recordPair struct {
	reader, writer *node
	path           *path
}

// path is the name of a top-level type, followed by names of fields. It is nil outside of all named types.
type path struct {
	outer *path
	name  string
}

func (p *path) String() string {
	var names []string
	for ; p != nil; p = p.outer {
		names = append(names, p.name)
	}
	slices.Reverse(names)
	if len(names) > schema.MaxDepth {
		names = slices.Delete(names, schema.MaxDepth/2, len(names)-schema.MaxDepth/2)
	}
	return clip(strings.Join(names, "."))
}

func (c *comparison) stopped() bool {
	return c.budget.Steps < 0 || len(c.reasons) == schema.MaxReasons
}

func (c *comparison) report(rule string, at *path, format string, args ...any) {
	if !c.stopped() {
		c.reasons = append(c.reasons, schema.Incompatibility{Rule: rule, Path: at.String(), Description: fmt.Sprintf(format, args...)})
	}
}

func (c *comparison) compare(reader, writer *node, at *path) {
	c.budget.Spend(pairSteps)
	switch {
	case c.stopped():
	case writer.kind == kindUnion:
		for _, branch := range writer.children {
			c.compare(reader, branch, at)
		}
	case reader.kind == kindUnion:
		if branch := c.chooseBranch(reader, writer); branch != nil {
			c.compare(branch, writer, at)
		} else {
			c.report("MISSING_UNION_BRANCH", at, "the reader's union has no branch for the writer's %s", writer)
		}
	case reader.kind != writer.kind && !promotes(writer.kind, reader.kind):
		c.report("TYPE_MISMATCH", at, "the reader's %s cannot read the writer's %s", reader, writer)
	case reader.meaning == decimal && writer.meaning == decimal && (reader.scale != writer.scale || reader.precision < writer.precision):
		c.report("DECIMAL_MISMATCH", at, "the reader's %s cannot read the writer's %s", reader.logical, writer.logical)
	case reader.isTime() && writer.isTime() && reader.scale != writer.scale:
		c.report("TIME_UNIT_MISMATCH", at, "the reader's %s has another unit than the writer's %s", reader.logical, writer.logical)
	case reader.named != nil:
		c.compareNamed(reader, writer, at)
	case reader.children != nil:
		c.compare(reader.children[0], writer.children[0], at)
	}
}

func promotes(from, to kind) bool {
	return kindInt <= from && from < to && to <= kindDouble || from == kindString && to == kindBytes || from == kindBytes && to == kindString
}

// How well a reader's type matches a writer's, before their contents are compared.
const (
	matchesNot = iota
	matchesByPromotion
	matchesBySimpleName
	matchesByAlias
	matchesExactly
)

func (c *comparison) match(reader, writer *node) int {
	switch {
	case promotes(writer.kind, reader.kind):
		return matchesByPromotion
	case reader.kind != writer.kind:
		return matchesNot
	case reader.label() == writer.label():
		return matchesExactly
	case c.budget.Spend(2*len(reader.aliases)) && slices.Contains(reader.aliases, writer.name):
		return matchesByAlias
	case reader.name.simple == writer.name.simple:
		return matchesBySimpleName
	}
	return matchesNot
}

// chooseBranch returns the branch that a reader would use, or nil. It does not help if another one could read the value.
func (c *comparison) chooseBranch(union, writer *node) (chosen *node) {
	best := matchesNot
	for _, branch := range union.children {
		if match := c.match(branch, writer); match > best {
			chosen, best = branch, match
		}
		if !c.budget.Spend(4) || best == matchesExactly {
			break
		}
	}
	return chosen
}

func (c *comparison) compareNamed(reader, writer *node, at *path) {
	if c.seen[[2]*node{reader, writer}] {
		return
	}
	c.seen[[2]*node{reader, writer}] = true
	if at == nil {
		at = &path{name: reader.name.simple}
	}
	if c.match(reader, writer) == matchesNot {
		c.report("NAME_MISMATCH", at, "the reader's %s has neither the name of the writer's %s nor an alias for it", reader, writer)
	}
	switch {
	case reader.kind == kindRecord:
		c.records = append(c.records, recordPair{reader, writer, at})
	case reader.size != writer.size:
		c.report("FIXED_SIZE_MISMATCH", at, "the reader's %s has %d bytes, and the writer's has %d", reader, reader.size, writer.size)
	case reader.kind == kindEnum && !reader.open && c.budget.Spend(pairSteps/2*len(writer.members)):
		missing := slices.DeleteFunc(slices.Clone(writer.members), func(symbol string) bool { return reader.member(symbol) >= 0 })
		if len(missing) > 0 {
			c.report("MISSING_ENUM_SYMBOLS", at, "the reader's %s has no default, and lacks the writer's symbols %s", reader, list(missing, strings.Clone))
		}
	}
}

func (c *comparison) compareFields(pair recordPair) {
	const noDefault = "READER_FIELD_MISSING_DEFAULT_VALUE"
	reader, writer := pair.reader, pair.writer
	if !c.budget.Spend(len(writer.members)) {
		return
	}
	taken := make([]bool, len(writer.members))
	for i, f := range reader.fields {
		if !c.budget.Spend(pairSteps/2*(1+len(f.aliases))) || c.stopped() {
			return
		}
		at := &path{pair.path, reader.members[i]}
		place, ambiguous := writer.member(at.name), false
		for _, alias := range f.aliases {
			if other := writer.member(alias); other >= 0 && other != place {
				place, ambiguous = other, ambiguous || place >= 0
			}
		}
		switch e := (encoder{budget: &c.budget}); {
		case ambiguous || place >= 0 && taken[place]:
			// Libraries differ in which field they choose, or they fail.
			c.report("AMBIGUOUS_FIELD_ALIAS", at, "the reader's aliases make the match for the writer's field %s ambiguous", clip(writer.members[place]))
		case place >= 0:
			taken[place] = true
			c.compare(reader.children[i], writer.children[place], at)
		case f.defaultJSON == "":
			c.report(noDefault, at, "the reader's field %s has no default, and the writer lacks it", clip(at.name))
		case !e.fieldDefault(reader, i, 0):
			c.report(noDefault, at, "the writer lacks the field %s, and the reader's default %s does not fit its type", clip(at.name), clip(f.defaultJSON))
		}
	}
}
