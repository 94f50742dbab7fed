package protobuf

import (
	"encoding/base64"
	"errors"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/linker"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"millrace/broker/feature/schema"
)

// decodeBase64 tells the two forms of a schema apart. Every declaration in a text has a character that base64 lacks.
func decodeBase64(input string) ([]byte, bool) {
	if strings.ContainsAny(input, ";{") {
		return nil, false
	}
	raw, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(strings.TrimSpace(input), "="))
	return raw, err == nil
}

// compileDescriptor compiles a descriptor by way of text. It ignores the descriptor's file name.
func (c *compiler) compileDescriptor(path string, raw []byte) (file linker.Result, search searchCost, err error) {
	if !c.budget.Spend(20 * len(raw)) {
		return nil, search, errTooComplex
	}
	d := &descriptorpb.FileDescriptorProto{}
	if err := (proto.UnmarshalOptions{RecursionLimit: schema.MaxDepth, Resolver: &protoregistry.Types{}}).Unmarshal(raw, d); err != nil {
		return nil, search, invalid("the schema is neither .proto text nor a FileDescriptorProto in base64: %v", err)
	}
	// A file may declare its own options, so they can be read only after a first pass without them. Those of imports have no effect.
	p := &printer{compiler: c}
	file, search, err = c.compilePrinted(path, p, d)
	if err == nil && p.droppedOptions && path == c.rootPath {
		file, search, err = c.compilePrinted(path, &printer{compiler: c, extensions: extensionTypes(c.withImports(file))}, d)
	}
	if err == nil && !sameIndexes(d.MessageType, file.FileDescriptorProto().MessageType) {
		err = invalid("no .proto text has the messages of the descriptor in the same order")
	}
	return file, search, err
}

func (c *compiler) compilePrinted(path string, p *printer, d *descriptorpb.FileDescriptorProto) (linker.Result, searchCost, error) {
	text, err := p.file(d)
	if err != nil {
		return nil, searchCost{}, err
	}
	file, search, err := c.compileText(path, text)
	return file, search, withoutPosition(err)
}

// withoutPosition is for errors in a text that the client has not seen.
func withoutPosition(err error) error {
	if syntax, ok := errors.AsType[*schema.SyntaxError](err); ok {
		return &schema.SyntaxError{Message: syntax.Message}
	}
	return err
}

// sameIndexes reports whether all message indexes that a record can have mean the same in a and b.
func sameIndexes(a, b []*descriptorpb.DescriptorProto) bool {
	return slices.EqualFunc(a, b, func(a, b *descriptorpb.DescriptorProto) bool {
		return a.GetOptions().GetMapEntry() && b.GetOptions().GetMapEntry() || a.GetName() == b.GetName() && sameIndexes(a.NestedType, b.NestedType)
	})
}

// serialize returns the descriptor for clients. It lacks what they could not resolve.
func (c *compiler) serialize(compiled *descriptorpb.FileDescriptorProto, hidden map[string]bool) ([]byte, error) {
	d := proto.CloneOf(compiled)
	moveEntriesLast(d, hidden)
	eachElement(d, func(element proto.Message) { setUninterpreted(element, nil) })
	d.Dependency, d.PublicDependency, d.WeakDependency = nil, nil, nil
	for i, path := range compiled.Dependency {
		if c.imports[path].missing || slices.Contains(d.Dependency, path) {
			continue
		}
		if slices.Contains(compiled.PublicDependency, int32(i)) {
			d.PublicDependency = append(d.PublicDependency, int32(len(d.Dependency)))
		}
		if slices.Contains(compiled.WeakDependency, int32(i)) {
			d.WeakDependency = append(d.WeakDependency, int32(len(d.Dependency)))
		}
		d.Dependency = append(d.Dependency, path)
	}
	return proto.MarshalOptions{Deterministic: true}.Marshal(d)
}
