package avro

import (
	"slices"
	"strings"

	"millrace/broker/feature/schema"
)

type kind uint8

// The primitive types come first.
const (
	kindNull kind = iota
	kindBoolean
	kindInt
	kindLong
	kindFloat
	kindDouble
	kindBytes
	kindString
	kindRecord
	kindEnum
	kindFixed
	kindArray
	kindMap
	kindUnion
)

var kindNames = [...]string{
	"null", "boolean", "int", "long", "float", "double", "bytes", "string", "record", "enum", "fixed", "array", "map", "union",
}

// primitives are shared by all schemas.
var primitives = [...]node{
	{kind: kindNull}, {kind: kindBoolean}, {kind: kindInt}, {kind: kindLong}, {kind: kindFloat}, {kind: kindDouble}, {kind: kindBytes},
	{kind: kindString},
}

// node is one type. Nodes form a graph, with cycles through records, so a walk must remember where it was or spend a budget.
type node struct {
	kind kind
	// unique has the JSON shapes that exactly one branch of a union has.
	unique shape
	logical
	// children are the types of a record's fields, the branches of a union, or the one type of the items of an array or a map.
	children []*node
	*named   // nil except in a record, an enum and a fixed
}

type named struct {
	name    name
	aliases []name
	members []string // the names of a record's fields, or the symbols of an enum
	sorted  []int32  // the indexes of members, in the order of their names
	fields  []field
	size    int  // of a fixed
	open    bool // an enum has a default
}

type field struct {
	aliases     []string
	defaultJSON string // empty if there is no default
}

// name is a full name. Its parts are apart so that all types of a namespace share that string.
type name struct{ space, simple string }

// nameIn returns the full name that text means within a namespace.
func nameIn(space, text string) name {
	if i := strings.LastIndexByte(text, '.'); i >= 0 {
		return name{text[:i], text[i+1:]}
	}
	return name{space, text}
}

func (n name) String() string {
	if n.space == "" {
		return n.simple
	}
	return n.space + "." + n.simple
}

// label tells the branches of a union apart.
func (n *node) label() name {
	if n.named != nil {
		return n.name
	}
	return name{simple: kindNames[n.kind]}
}

// String describes the type in a message.
func (n *node) String() string {
	switch {
	case n.logical.meaning != plain:
		return kindNames[n.kind] + " (" + n.logical.String() + ")"
	case n.named != nil:
		return kindNames[n.kind] + " " + clip(n.name.String())
	}
	return kindNames[n.kind]
}

// member returns the index of a field or a symbol, or -1.
func (n *named) member(text string) int {
	i, found := slices.BinarySearchFunc(n.sorted, text, func(i int32, text string) int { return strings.Compare(n.members[i], text) })
	if !found {
		return -1
	}
	return int(n.sorted[i])
}

// tagged returns the index of the union's branch that the key of {"key": value} names, or -1. The namespace is optional.
func (n *node) tagged(key string) int {
	full := nameIn("", key)
	if i := slices.IndexFunc(n.children, func(branch *node) bool { return branch.label() == full }); i >= 0 {
		return i
	}
	return slices.IndexFunc(n.children, func(branch *node) bool { return branch.label().simple == key })
}

// shape returns the JSON shape in which Decode writes ordinary values of a type that is not a union.
func (n *node) shape() shape {
	switch {
	case n.meaning == decimal:
		return shapeNumber
	case n.meaning != plain:
		return shapeString
	}
	switch n.kind {
	case kindNull:
		return shapeNull
	case kindBoolean:
		return shapeBoolean
	case kindInt, kindLong, kindFloat, kindDouble:
		return shapeNumber
	case kindArray:
		return shapeArray
	case kindRecord, kindMap:
		return shapeObject
	}
	return shapeString
}

// clip shortens a client's text for a message.
func clip(text string) string {
	const limit = 200
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit/2]+"..."+text[len(text)-limit/2:], "")
}

// parsed is a schema with its imports.
type parsed struct {
	root        *node
	text        string
	memoryBytes int
}

func (*parsed) Type() schema.Type          { return schema.Avro }
func (s *parsed) Text() string             { return s.text }
func (s *parsed) MemoryBytes() int         { return s.memoryBytes }
func (*parsed) Message(schema.Data) string { return "" }

// isRawBytes reports whether the payload is the value itself, without a length.
func (s *parsed) isRawBytes() bool { return s.root.kind == kindBytes }
