package jsonschema

import (
	"cmp"
	"slices"
	"unsafe"

	"millrace/broker/feature/schema"
)

// parsed implements schema.Schema.
type parsed struct {
	root        *node
	text        string
	documents   []*document // the schema, then its imports
	importNames []string
	memoryBytes int
}

// Parse compiles a schema. The error is a *schema.SyntaxError.
func Parse(text string, imports []schema.Import) (schema.Schema, error) {
	c := compiler{
		budget:      schema.Budget{Steps: maxCompileSteps},
		importNames: map[*document]string{},
		nodes:       map[value]*node{},
		expressions: map[string]*expression{},
		index:       index{dynamicCounts: map[string]int{}},
	}
	p := &parsed{}
	var main *resource
	for i, source := range slices.Concat([]schema.Import{{Text: text}}, imports) {
		var s scanner
		ok := s.scan(source.Text, false, &c.budget)
		d := new(s.document)
		p.documents = append(p.documents, d)
		if i > 0 {
			c.importNames[d], p.importNames = source.Name, append(p.importNames, source.Name)
		}
		switch {
		case !ok:
			offset, problem := s.problem()
			c.failAt(d, offset, cmp.Or(problem, tooCostlyToCompile))
		case i == 0:
			main, p.root = c.addDocument(d, nil)
		default:
			c.addDocument(d, main)
		}
		if c.err != nil {
			return nil, c.err
		}
	}
	c.link()
	if !c.spend(main.root, 0) {
		return nil, c.err
	}
	p.text = string(main.root.appendJSON(nil, false))
	p.memoryBytes = len(p.text) + c.memoryBytes(p.documents)
	return p, nil
}

func (c *compiler) memoryBytes(documents []*document) int {
	const listBytesPerToken, expressionBytes, resourceBytes = 32, 200, 400
	size := len(c.nodes)*int(unsafe.Sizeof(node{})) + c.patternBytes + len(c.expressions)*expressionBytes
	for a := range c.byAddress {
		size += resourceBytes + len(a.url)
	}
	for _, d := range documents {
		size += resourceBytes + len(d.text) + cap(d.unescaped) + cap(d.tokens)*int(unsafe.Sizeof(token{})) + len(d.tokens)*listBytesPerToken
	}
	return size
}

func (p *parsed) Type() schema.Type          { return schema.JSON }
func (p *parsed) Text() string               { return p.text }
func (p *parsed) Normalized() string         { return string(p.documents[0].root().appendJSON(nil, true)) }
func (p *parsed) MemoryBytes() int           { return p.memoryBytes }
func (p *parsed) Message(schema.Data) string { return "" }

func (p *parsed) Validate(d schema.Data, b *schema.Budget) error {
	w := newWorkspace()
	defer w.release()
	return w.read(d.Payload, p.root, b)
}

func (p *parsed) Decode(dst []byte, d schema.Data, b *schema.Budget) ([]byte, error) {
	return appendChecked(dst, d.Payload, nil, b)
}

func (p *parsed) Encode(dst, value []byte, _ string, b *schema.Budget) ([]byte, error) {
	return appendChecked(dst, value, p.root, b)
}
