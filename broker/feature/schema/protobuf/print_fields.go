package protobuf

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/descriptorpb"
)

// scope is a message or a file that is being printed. A map or a group declares a nested message at the place of its field, so
// fields and nested messages must be interleaved to keep the indexes.
type scope struct {
	name       string
	message    *descriptorpb.DescriptorProto
	implied    map[*descriptorpb.FieldDescriptorProto]*descriptorpb.DescriptorProto // the messages that maps and groups declare
	declaredBy map[*descriptorpb.DescriptorProto]*descriptorpb.FieldDescriptorProto // the inverse
	hasGroups  bool
	nested     []*descriptorpb.DescriptorProto      // not yet printed
	extensions []*descriptorpb.FieldDescriptorProto // likewise
}

func (p *printer) newScope(name string, m *descriptorpb.DescriptorProto) *scope {
	s := &scope{name: name, message: m, nested: m.NestedType, extensions: m.Extension}
	if len(name) > maxFullNameBytes {
		p.fail(invalid("the full name of %.255s has more than %d characters", m.GetName(), maxFullNameBytes))
	}
	if len(m.NestedType) > 0 && p.err == nil {
		s.findImplied(p.syntax)
		p.writeOutEntries(s)
	}
	if !s.hasGroups {
		s.extensions = ordered(p, ordered(p, s.extensions, (*descriptorpb.FieldDescriptorProto).GetNumber), (*descriptorpb.FieldDescriptorProto).GetExtendee)
	}
	return s
}

func (s *scope) findImplied(syntax string) {
	s.implied = map[*descriptorpb.FieldDescriptorProto]*descriptorpb.DescriptorProto{}
	s.declaredBy = map[*descriptorpb.DescriptorProto]*descriptorpb.FieldDescriptorProto{}
	byName := map[string]*descriptorpb.DescriptorProto{}
	for _, nested := range s.nested {
		byName[nested.GetName()] = nested
	}
	for _, f := range slices.Concat(s.message.Field, s.extensions) {
		typeName := f.GetTypeName()
		nested := byName[typeName[strings.LastIndexByte(typeName, '.')+1:]]
		if nested == nil || s.declaredBy[nested] != nil || strings.HasPrefix(typeName, ".") && typeName[1:] != join(s.name, nested.GetName()) {
			continue
		}
		isGroup := f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_GROUP && syntax == "proto2"
		if isGroup || isMap(f, nested) {
			s.implied[f], s.declaredBy[nested] = nested, f
			s.hasGroups = s.hasGroups || isGroup
		}
	}
}

func isMap(f *descriptorpb.FieldDescriptorProto, entry *descriptorpb.DescriptorProto) bool {
	const repeated = descriptorpb.FieldDescriptorProto_LABEL_REPEATED
	return f.GetLabel() == repeated && f.Extendee == nil && entry.GetOptions().GetMapEntry() && len(entry.NestedType) == 0 &&
		len(entry.Field) == 2 && entry.Field[0].GetNumber() == 1 && entry.Field[1].GetNumber() == 2 &&
		entry.Field[0].GetLabel() != repeated && entry.Field[1].GetLabel() != repeated
}

// fields writes the fields and oneofs, and the nested messages that must precede any of them.
func (p *printer) fields(s *scope) {
	fields := s.message.Field
	if !s.hasGroups { // map entries may swap their indexes, but groups may not
		fields = ordered(p, fields, (*descriptorpb.FieldDescriptorProto).GetNumber)
	}
	inOneof := func(f *descriptorpb.FieldDescriptorProto) bool { return f.OneofIndex != nil && !f.GetProto3Optional() }
	members := map[int32][]*descriptorpb.FieldDescriptorProto{}
	for _, f := range fields {
		if inOneof(f) {
			members[f.GetOneofIndex()] = append(members[f.GetOneofIndex()], f)
		}
	}
	for _, f := range fields {
		switch i := f.GetOneofIndex(); {
		case !inOneof(f):
			p.reachIndexOf(s, f)
			p.field(s, f, p.label(f))
		case i < 0 || int(i) >= len(s.message.OneofDecl):
			p.fail(invalid("the field %.255s is in a oneof that does not exist", f.GetName()))
		case members[i][0] == f:
			p.oneof(s, s.message.OneofDecl[i], members[i])
		}
	}
}

func (p *printer) oneof(s *scope, o *descriptorpb.OneofDescriptorProto, members []*descriptorpb.FieldDescriptorProto) {
	for _, f := range members {
		p.reachIndexOf(s, f)
	}
	p.block("oneof "+p.name(o.GetName()), func() {
		p.optionLines(s.name, o.Options)
		for _, f := range members {
			p.field(s, f, "")
		}
	})
}

// reachIndexOf writes the nested messages that precede the one that a field declares, if it declares one.
func (p *printer) reachIndexOf(s *scope, f *descriptorpb.FieldDescriptorProto) {
	if s.implied[f] != nil {
		p.nestedMessages(s)
		s.nested = s.nested[min(1, len(s.nested)):]
	}
}

// nestedMessages writes messages up to the next one that a field declares.
func (p *printer) nestedMessages(s *scope) {
	for ; len(s.nested) > 0; s.nested = s.nested[1:] {
		switch f := s.declaredBy[s.nested[0]]; {
		case f == nil:
			p.message(s.name, "message "+p.name(s.nested[0].GetName()), s.nested[0])
		case f.Extendee == nil:
			return
		default:
			p.extend(s, slices.Index(s.extensions, f)+1)
		}
	}
}

// declarations writes the remaining messages, the enums and the remaining extensions.
func (p *printer) declarations(s *scope) {
	p.nestedMessages(s)
	for _, e := range ordered(p, s.message.EnumType, (*descriptorpb.EnumDescriptorProto).GetName) {
		p.enum(s.name, e)
	}
	p.extend(s, len(s.extensions))
}

// extend writes the next n extensions.
func (p *printer) extend(s *scope, n int) {
	list := s.extensions[:n]
	s.extensions = s.extensions[n:]
	for len(list) > 0 && p.err == nil {
		extendee := list[0].GetExtendee()
		p.block("extend "+p.typeName(s.name, extendee), func() {
			for ; len(list) > 0 && list[0].GetExtendee() == extendee; list = list[1:] {
				p.field(s, list[0], p.label(list[0]))
			}
		})
	}
}

func (p *printer) label(f *descriptorpb.FieldDescriptorProto) string {
	switch {
	case f.GetLabel() == descriptorpb.FieldDescriptorProto_LABEL_REPEATED:
		return "repeated "
	case f.GetLabel() == descriptorpb.FieldDescriptorProto_LABEL_REQUIRED:
		return "required "
	case p.syntax == "proto2" || f.GetProto3Optional():
		return "optional "
	}
	return ""
}

func (p *printer) field(s *scope, f *descriptorpb.FieldDescriptorProto, label string) {
	var options []string
	if f.DefaultValue != nil {
		options = append(options, "default = "+p.defaultValue(f))
	}
	if f.JsonName != nil && f.Extendee == nil && f.GetJsonName() != camelCase(f.GetName()) {
		options = append(options, "json_name = "+quote(f.GetJsonName()))
	}
	number := fmt.Sprintf("%d%s", f.GetNumber(), inBrackets(append(options, p.options(s.name, f.Options)...)))
	switch nested := s.implied[f]; {
	case nested == nil:
		p.line("%s%s %s = %s;", label, p.fieldType(s.name, f), p.name(f.GetName()), number)
	case f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_GROUP:
		p.message(s.name, fmt.Sprintf("%sgroup %s = %s", label, nested.GetName(), number), nested)
	default:
		// The value's type is looked up from inside the entry, whose fields hide these two names.
		value := p.fieldType(s.name, nested.Field[1])
		if first, _, _ := strings.Cut(value, "."); first == "key" || first == "value" {
			value = p.dottedName(nested.Field[1].GetTypeName())
		}
		p.line("map<%s, %s> %s = %s;", p.fieldType(s.name, nested.Field[0]), value, p.name(f.GetName()), number)
	}
}

func (p *printer) fieldType(scope string, f *descriptorpb.FieldDescriptorProto) string {
	if f.GetTypeName() != "" || f.Type == nil {
		return p.typeName(scope, f.GetTypeName())
	}
	return strings.ToLower(strings.TrimPrefix(f.GetType().String(), "TYPE_"))
}

func (p *printer) defaultValue(f *descriptorpb.FieldDescriptorProto) string {
	value := f.GetDefaultValue()
	switch t := f.GetType(); {
	case f.Type != nil && t == descriptorpb.FieldDescriptorProto_TYPE_STRING:
		return quote(value)
	case t == descriptorpb.FieldDescriptorProto_TYPE_BYTES && endOfString(value+`"`, 0, '"') == len(value)+1:
		return `"` + value + `"` // a descriptor holds it with escapes
	case value == "-0" && (t == descriptorpb.FieldDescriptorProto_TYPE_FLOAT || t == descriptorpb.FieldDescriptorProto_TYPE_DOUBLE):
		return "-0.0"
	case strings.ContainsFunc(value, func(r rune) bool { return r > 'z' || !isWordByte(byte(r)) && r != '.' && r != '+' && r != '-' }):
		p.fail(invalid("the default value of %.255s is not valid", f.GetName()))
	}
	return value
}
