package protobuf

import (
	"slices"

	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// removeMapEntryOptions removes "option map_entry = true", and returns the messages that had it. The compiler refuses the option, as
// protoc does, but Confluent's Java serializer writes maps in this way.
func removeMapEntryOptions(tree *ast.FileNode) map[ast.Node]bool {
	entries := map[ast.Node]bool{}
	var visit func(m *ast.MessageNode)
	visit = func(m *ast.MessageNode) {
		m.Decls = slices.DeleteFunc(m.Decls, func(element ast.MessageElement) bool {
			if nested, ok := element.(*ast.MessageNode); ok {
				visit(nested)
			}
			o, ok := element.(*ast.OptionNode)
			if !ok || len(o.Name.Parts) != 1 || o.Name.Parts[0].Value() != "map_entry" || o.Val.Value() != ast.Identifier("true") {
				return false
			}
			entries[m] = true
			return true
		})
	}
	for _, declaration := range tree.Decls {
		if m, ok := declaration.(*ast.MessageNode); ok {
			visit(m)
		}
	}
	return entries
}

func (c *compiler) restoreMapEntryOptions(file linker.Result, messages []*descriptorpb.DescriptorProto, entries map[ast.Node]bool) {
	for _, m := range messages {
		if entries[file.MessageNode(m)] {
			m.Options = &descriptorpb.MessageOptions{MapEntry: proto.Bool(true)}
			c.explicit[m] = true
		}
		c.restoreMapEntryOptions(file, m.NestedType, entries)
	}
}

// hiddenEntries returns the full names of the map entries that the text does not show, and that Java therefore does not count. Beside
// a group, which cannot move in a descriptor, an entry always counts.
func (c *compiler) hiddenEntries(d *descriptorpb.FileDescriptorProto) map[string]bool {
	hidden := map[string]bool{}
	isGroup := func(f *descriptorpb.FieldDescriptorProto) bool {
		return f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_GROUP
	}
	eachMessage(d, func(name string, m *descriptorpb.DescriptorProto) {
		if slices.ContainsFunc(m.Field, isGroup) || slices.ContainsFunc(m.Extension, isGroup) {
			return
		}
		for _, nested := range m.NestedType {
			if nested.GetOptions().GetMapEntry() && !c.explicit[nested] {
				hidden[join(name, nested.GetName())] = true
			}
		}
	})
	return hidden
}

// moveEntriesLast gives the messages of a descriptor the indexes that they have in the text.
func moveEntriesLast(d *descriptorpb.FileDescriptorProto, hidden map[string]bool) {
	eachMessage(d, func(name string, m *descriptorpb.DescriptorProto) {
		var shown, last []*descriptorpb.DescriptorProto
		for _, nested := range m.NestedType {
			if hidden[join(name, nested.GetName())] {
				last = append(last, nested)
			} else {
				shown = append(shown, nested)
			}
		}
		m.NestedType = append(shown, last...)
	})
}

func eachMessage(d *descriptorpb.FileDescriptorProto, visit func(name string, m *descriptorpb.DescriptorProto)) {
	_ = walk.DescriptorProtos(d, func(name protoreflect.FullName, element proto.Message) error { // returns only the errors of this function
		if m, ok := element.(*descriptorpb.DescriptorProto); ok {
			visit(string(name), m)
		}
		return nil
	})
}

// writeOutEntries makes the printer declare a map entry as a message if the input did, and if an index depends on it.
func (p *printer) writeOutEntries(s *scope) {
	if p.normalize || s.hasGroups {
		return
	}
	precedesMessage := false
	for _, nested := range slices.Backward(s.nested) {
		f := s.declaredBy[nested]
		precedesMessage = precedesMessage || f == nil
		if f != nil && precedesMessage && (p.fromDescriptor() || p.compiler.explicit[nested]) {
			delete(s.implied, f)
			delete(s.declaredBy, nested)
			p.compiler.writtenOut[nested] = true
		}
	}
}
