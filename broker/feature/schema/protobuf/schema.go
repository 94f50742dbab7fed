package protobuf

import (
	"encoding/base64"
	"fmt"

	"millrace/broker/feature/schema"
)

// parsed implements schema.Schema.
type parsed struct {
	text, normalized string
	descriptor       []byte // a FileDescriptorProto
	packageName      string
	top              []*message          // the top-level messages, by index
	messages         map[string]*message // by full name, with those of imports
	memoryBytes      int
}

// Parse parses .proto text or a FileDescriptorProto in base64. The error is a *schema.SyntaxError.
func Parse(text string, imports []schema.Import) (s schema.Schema, err error) {
	defer func() {
		if r := recover(); r != nil {
			s, err = nil, invalid("the schema cannot be compiled: %v", r)
		}
	}()
	c := newCompiler(imports)
	root, text, err := c.compileRoot(text)
	if err != nil {
		return nil, err
	}
	p := &parsed{text: text, packageName: string(root.Package())}
	if p.normalized, err = c.print(root, true); err != nil {
		return nil, err
	}
	if p.normalized == text {
		p.normalized = text // one copy in memory
	}
	if len(c.writtenOut) > 0 { // only the normalized text shows whether those entries are valid maps
		if _, _, err := c.compileText(c.rootPath, p.normalized); err != nil {
			return nil, withoutPosition(err)
		}
	}
	hidden := c.hiddenEntries(root.FileDescriptorProto())
	if p.descriptor, err = c.serialize(root.FileDescriptorProto(), hidden); err != nil {
		return nil, invalid("the schema has no valid descriptor: %v", err)
	}
	p.addMessages(c.withImports(root), hidden)
	p.memoryBytes += 512 + len(p.text) + len(p.normalized) + len(p.descriptor)
	return p, nil
}

// Serialized returns the FileDescriptorProto of a schema in base64, or "" if the schema is not a result of Parse. Type names in it are
// fully qualified. The name of the file is "default"; clients replace it with that of the reference.
func Serialized(s schema.Schema) string {
	if p, ok := s.(*parsed); ok {
		return base64.StdEncoding.EncodeToString(p.descriptor)
	}
	return ""
}

func (p *parsed) Type() schema.Type  { return schema.Protobuf }
func (p *parsed) Text() string       { return p.text }
func (p *parsed) Normalized() string { return p.normalized }
func (p *parsed) MemoryBytes() int   { return p.memoryBytes }

// invalid returns an error without a position. Its length is bounded, because it may quote the schema.
func invalid(format string, args ...any) *schema.SyntaxError {
	return &schema.SyntaxError{Message: fmt.Sprintf("%.1000s", fmt.Sprintf(format, args...))}
}
