package protobuf

import (
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/options"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// harmless are parts of the compiler's messages about mistakes that do not change the wire format. Its errors have no codes.
var harmless = []string{
	"was already imported", "reserved range", "reserved name", "use allow_alias option", "allow_alias is true but", "default values are not allowed",
}

func isHarmless(err error) bool {
	parts := strings.Split(err.Error(), `"`) // the client chooses what is in quotes
	message := parts[0] + parts[len(parts)-1]
	return slices.ContainsFunc(harmless, func(part string) bool { return strings.Contains(message, part) })
}

// describe converts a syntax tree to a descriptor whose names and options are not yet resolved.
func (c *compiler) describe(tree *ast.FileNode, tokens int) (parser.Result, error) {
	handler := reporter.NewHandler(reporter.NewReporter(func(err reporter.ErrorWithPos) error {
		if isHarmless(err.Unwrap()) && c.budget.Spend(1000+tokens) { // to place an error, the compiler may search the file
			return nil
		}
		return err
	}, nil))
	unlinked, err := parser.ResultFromAST(tree, true, handler)
	if err == reporter.ErrInvalidSource { // all errors were harmless
		err = nil
	}
	return unlinked, err
}

func isEdition(file parser.Result) bool { return file.FileDescriptorProto().GetSyntax() == "editions" }

// linkStrictly links the root, and interprets all its options.
func linkStrictly(unlinked parser.Result, imports linker.Files) (linker.Result, error) {
	handler := reporter.NewHandler(nil)
	file, err := linker.Link(unlinked, imports, nil, handler)
	if err == nil {
		_, err = options.InterpretOptions(file, handler)
	}
	return file, err
}

// linkLeniently leaves custom options and invalid standard ones uninterpreted. Like Java, it lets two enums of one scope have values
// with the same name.
func (c *compiler) linkLeniently(unlinked parser.Result, imports linker.Files) (linker.Result, error) {
	d, edition := unlinked.FileDescriptorProto(), isEdition(unlinked)
	symbols := &c.symbols
	if d.GetName() == c.rootPath {
		symbols = nil // the root is compiled more than once
	}
	aside := map[proto.Message][]*descriptorpb.UninterpretedOption{}
	names := map[*descriptorpb.EnumValueDescriptorProto]*string{}
	eachElement(d, func(element proto.Message) {
		var kept []*descriptorpb.UninterpretedOption
		for _, o := range uninterpretedOf(element) {
			if o.Name[0].GetIsExtension() || !edition && mayNameExtension(o) {
				aside[element] = append(aside[element], o)
			} else {
				kept = append(kept, o)
			}
		}
		setUninterpreted(element, kept)
		if e, ok := element.(*descriptorpb.EnumDescriptorProto); ok {
			for _, v := range e.Value {
				names[v], v.Name = v.Name, new(e.GetName()+"."+v.GetName())
			}
		}
	})
	handler := reporter.NewHandler(nil)
	file, err := linker.Link(unlinked, imports, symbols, handler)
	if err != nil {
		return nil, err
	}
	for v, name := range names {
		v.Name = name
	}
	if edition {
		_, err = options.InterpretOptions(file, handler)
	} else {
		_, err = options.InterpretOptionsLenient(file)
	}
	for element, list := range aside {
		setUninterpreted(element, slices.Concat(uninterpretedOf(element), list))
	}
	return file, err
}

func mayNameExtension(o *descriptorpb.UninterpretedOption) bool {
	return o.Name[0].GetIsExtension() || len(o.Name) > 1 || o.AggregateValue != nil
}

// eachElement visits everything in a file that can have options.
func eachElement(d *descriptorpb.FileDescriptorProto, visit func(proto.Message)) {
	visit(d)
	_ = walk.DescriptorProtos(d, func(_ protoreflect.FullName, element proto.Message) error { // returns only the errors of this function
		visit(element)
		if m, ok := element.(*descriptorpb.DescriptorProto); ok {
			for _, r := range m.ExtensionRange {
				visit(r)
			}
		}
		return nil
	})
}

// anyOptions is any of the options messages.
type anyOptions interface {
	proto.Message
	GetUninterpretedOption() []*descriptorpb.UninterpretedOption
}

func uninterpretedOf(element proto.Message) []*descriptorpb.UninterpretedOption {
	m := element.ProtoReflect()
	return m.Get(m.Descriptor().Fields().ByName("options")).Message().Interface().(anyOptions).GetUninterpretedOption()
}

// setUninterpreted replaces the uninterpreted options of an element. It leaves no empty options message.
func setUninterpreted(element proto.Message, list []*descriptorpb.UninterpretedOption) {
	if len(list) == 0 && len(uninterpretedOf(element)) == 0 {
		return
	}
	m := element.ProtoReflect()
	optionsField := m.Descriptor().Fields().ByName("options")
	all := m.Mutable(optionsField).Message()
	listField := all.Descriptor().Fields().ByNumber(uninterpretedOption)
	all.Clear(listField)
	for _, o := range list {
		all.Mutable(listField).List().Append(protoreflect.ValueOfMessage(o.ProtoReflect()))
	}
	if len(list) == 0 && proto.Size(all.Interface()) == 0 {
		m.Clear(optionsField)
	}
}
