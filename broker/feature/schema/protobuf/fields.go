package protobuf

import (
	"fmt"

	"google.golang.org/protobuf/reflect/protoreflect"

	"millrace/broker/feature/schema"
)

// DescribeField implements schema.FieldDescriber. A record may hold any message of the text.
func (p *parsed) DescribeField(names []string, d *schema.FieldDescription) {
	for _, m := range p.messages {
		if d.Budget.Spend(1) && m.indexes != nil {
			describer{p, d}.message(m, schema.Form{Message: m.name}, names)
		}
	}
}

// describer follows names as Decode writes them. The Place of its argument at lists the numbers and the labels of the fields on the way.
type describer struct {
	*parsed
	*schema.FieldDescription
}

func (d describer) message(m *message, at schema.Form, names []string) {
	if !d.Budget.Spend(4 + len(at.Place)/4) {
		return
	}
	if hasAnyMember := m.form == containerForm || m.form == valueForm || m.form == anyForm; len(names) == 0 || hasAnyMember {
		d.Add(at)
	}
	switch {
	case m.form == anyForm && (len(names) > 0 || d.WithValue):
		for _, held := range d.messages {
			if d.Budget.Spend(1) && held.form == ordinary {
				d.message(held, schema.Form{Message: held.name, Place: at.Place + " in an Any of " + at.Message}, names)
			}
		}
	case len(names) > 0:
		if m.form != ordinary { // a message with the same fields in another package is decoded differently
			at.Place += " in " + m.name
		}
		if f := m.byName[names[0]]; f != nil && f.name == names[0] { // Decode does not write JSON names
			d.field(f, at, names[1:])
		}
	case d.WithValue:
		d.Add(schema.Form{Message: at.Message, Place: at.Place, Value: m.name})
		if d.FirstVisit(m) {
			var members []string
			for i := range m.fields {
				members = append(members, fmt.Sprint(m.fields[i].name, "=", m.fields[i].number))
				d.field(&m.fields[i], schema.Form{Place: m.name}, nil)
			}
			d.Add(schema.Form{Place: m.name, Value: fmt.Sprint(members)})
		}
	}
}

// narrower lists the types all of whose values have the same bytes and the same JSON in another type.
var narrower = map[protoreflect.Kind][]protoreflect.Kind{
	protoreflect.Int64Kind:  {protoreflect.Int32Kind, protoreflect.Uint32Kind},
	protoreflect.Uint64Kind: {protoreflect.Uint32Kind},
	protoreflect.Sint64Kind: {protoreflect.Sint32Kind},
}

func (d describer) field(f *field, at schema.Form, names []string) {
	if !d.Budget.Spend(16) {
		return
	}
	at.Place += fmt.Sprint(".", f.number, " default=", f.absent != "")
	if f.isMap {
		at.Place += "{" + f.message.fields[0].kind.String() + "}"
		f, names = &f.message.fields[1], names[min(len(names), 1):]
	} else if f.repeated {
		at.Place += "[]"
	}
	if f.message != nil {
		d.message(f.message, at, names)
		return
	}
	if len(names) > 0 {
		return
	}
	d.Add(at)
	add := func(value ...any) {
		d.Add(schema.Form{Message: at.Message, Place: at.Place, Value: fmt.Sprintln(value...)})
	}
	switch {
	case f.enum != nil && f.enum.isNull:
		add("null")
	case !d.WithValue:
	case f.enum != nil:
		for number, name := range f.enum.names {
			add(number, name)
		}
	default:
		add(f.kind)
		for _, kind := range narrower[f.kind] {
			add(kind)
		}
	}
}
