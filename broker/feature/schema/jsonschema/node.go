package jsonschema

import (
	"crypto/sha256"
	"math"
	"slices"
	"strings"
)

// node is a compiled subschema, in the same form for all drafts. A nil *node in a field means that the keyword is absent.
type node struct {
	kinds kinds
	enum  []value // sorted; from enum and const; nil without either
	// sizes holds the limits of the characters of a string, the items of an array and the properties of an object.
	sizes      [3]span
	bounds     []bound
	multipleOf *number
	pattern    *expression
	arrayRules
	objectRules
	applicators

	resource   *resource
	hasDefault bool
	// shape is a digest of the keywords that restrict values, without their subschemas, which are in children. It is zero if there are
	// none. Nodes with the same shape and equivalent children are equivalent.
	shape    [sha256.Size]byte
	children []*node
	isAlias  bool // it has only a $ref
}

type arrayRules struct {
	prefix           []*node
	items            *node // those after the prefix
	unevaluatedItems *node
	contains         *node
	containsCount    span
	containsMarks    bool // the items that fit contains count as evaluated
	uniqueItems      bool
}

type objectRules struct {
	properties            []property // sorted by name
	patterns              []patternProperty
	additional            *node
	unevaluatedProperties *node
	propertyNames         *node
	required              []string
	dependencies          []dependency
}

// applicators apply to the same value as their node. Apart from dynamic, they form no cycle.
type applicators struct {
	allOf                      []*node // includes the target of $ref
	anyOf, oneOf               []*node
	not                        *node
	condition, then, otherwise *node
	dynamic                    *dynamicReference
}

type property struct {
	name   string
	schema *node
}

type patternProperty struct {
	pattern *expression
	schema  *node
}

// dependency applies to an object that has the property name.
type dependency struct {
	name     string
	required []string
	schema   *node
}

// dynamicReference leads to the anchor of the outermost resource that has it, or else to the fallback.
type dynamicReference struct {
	anchor   string
	fallback *node
}

// span is an inclusive range of counts.
type span struct{ min, max int }

const unlimited = math.MaxInt32

// The indexes of node.sizes.
const (
	stringSize = iota
	arraySize
	objectSize
)

// measures describes the elements of node.sizes.
var measures = [3]struct {
	kind       kinds
	unit, rule string
}{{stringKind, "characters", "LENGTH"}, {arrayKind, "items", "ITEMS"}, {objectKind, "properties", "PROPERTIES"}}

// The schemas true and false.
var (
	anything = newNode(allKinds)
	nothing  = newNode(0)
)

// newNode returns a node that restricts only the type.
func newNode(k kinds) *node {
	n := &node{kinds: k, sizes: [3]span{{0, unlimited}, {0, unlimited}, {0, unlimited}}}
	n.containsCount = span{1, unlimited}
	n.shape[0] = byte(allKinds &^ k)
	return n
}

func (n *node) acceptsAnything() bool { return n.shape == anything.shape }

// property returns the schema that the keyword properties has for name, or nil. It takes searchSteps.
func (n *node) property(name string) *node {
	i, found := slices.BinarySearchFunc(n.properties, name, func(p property, name string) int { return strings.Compare(p.name, name) })
	if !found {
		return nil
	}
	return n.properties[i].schema
}

// item returns the schema of an array's item number i, or nil.
func (n *node) item(i int) *node {
	if i < len(n.prefix) {
		return n.prefix[i]
	}
	return n.items
}

// inPlace returns the subschemas that may apply to the same value as n, apart from a dynamic reference.
func (n *node) inPlace() []*node {
	all := slices.Concat(n.allOf, n.anyOf, n.oneOf, []*node{n.not, n.condition, n.then, n.otherwise})
	for _, d := range n.dependencies {
		all = append(all, d.schema)
	}
	return slices.DeleteFunc(all, func(n *node) bool { return n == nil })
}
