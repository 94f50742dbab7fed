package avro

import (
	"fmt"

	"millrace/broker/feature/schema"
)

// DescribeField implements schema.FieldDescriber.
func (s *parsed) DescribeField(names []string, d *schema.FieldDescription) {
	s.root.describe("", names, d)
}

// describe follows names as Decode writes them. place lists the arrays and the tags of unions on the way.
func (n *node) describe(place string, names []string, d *schema.FieldDescription) {
	switch {
	case !d.Budget.Spend(16+len(place)/4) || n.kind == kindNull:
	case n.kind == kindUnion:
		n.describeBranches(place, names, d)
	case n.kind == kindArray:
		n.children[0].describe(place+"[]", names, d)
	case len(names) == 0:
		d.Add(schema.Form{Place: place})
		if d.WithValue {
			n.describeValue(place, d)
		}
	case n.kind == kindMap:
		n.children[0].describe(place+".", names[1:], d)
	case n.kind == kindRecord && d.Budget.Spend(len(names[0])):
		if i := n.member(names[0]); i >= 0 {
			n.children[i].describe(place+".", names[1:], d)
		}
	}
}

func (n *node) describeBranches(place string, names []string, d *schema.FieldDescription) {
	for _, branch := range n.children {
		if !d.Budget.Spend(4 + len(n.children)) {
			return
		}
		at := place
		for _, other := range n.children {
			if promotes(other.kind, branch.kind) { // without the other branch, this one could get its values
				at += "(beside " + kindNames[other.kind] + ")"
			}
		}
		if n.unique&branch.shape() != 0 {
			why := n.whyTagged(branch, names)
			at += why
			branch.describe(at, names, d)
			if why == "" {
				continue
			}
		}
		if len(names) == 0 {
			branch.describe(at+"{"+branch.label().String()+"}", nil, d)
		} else if branch.label() == nameIn("", names[0]) {
			branch.describe(at+"{}", names[1:], d)
		}
	}
}

// whyTagged says why a branch with a shape of its own has a tag for some values, or returns "". It mirrors decoder.ambiguous.
func (n *node) whyTagged(branch *node, names []string) string {
	mayBeUnusual := branch.kind == kindFloat || branch.kind == kindDouble || branch.meaning != plain
	switch {
	case branch.kind == kindRecord && len(branch.members) == 1 && n.tagged(branch.members[0]) >= 0:
		return "(only member)"
	case branch.kind == kindMap && len(names) > 0 && n.tagged(names[0]) >= 0:
		return "(only key)"
	case branch.kind == kindMap && len(names) == 0:
		var labels []string
		for _, other := range n.children {
			labels = append(labels, other.label().String())
		}
		return fmt.Sprint(labels)
	case mayBeUnusual && (len(n.children) > 2 || len(n.children) == 2 && n.unique&shapeNull == 0):
		return "(unusual value)"
	}
	return ""
}

// describeValue is for a type that is neither a union nor an array.
func (n *node) describeValue(place string, d *schema.FieldDescription) {
	add := func(text string) { d.Add(schema.Form{Place: place, Value: text}) }
	switch {
	case n.meaning != plain:
		add(fmt.Sprint("logical type ", n.meaning, n.scale))
	case n.kind == kindLong || n.kind == kindDouble: // these write the values of an int alike
		add(kindNames[kindInt])
		add(kindNames[n.kind])
	case n.kind == kindEnum:
		for _, symbol := range n.members {
			add("symbol " + symbol)
		}
	case n.kind == kindMap:
		n.children[0].describe(place+".", nil, d)
	case n.kind == kindRecord:
		add(n.name.String())
		if d.FirstVisit(n) {
			d.Add(schema.Form{Place: n.name.String(), Value: fmt.Sprint(n.members)})
			for i, child := range n.children {
				child.describe(n.name.String()+"."+n.members[i], nil, d)
			}
		}
	default:
		add(kindNames[n.kind])
	}
}
