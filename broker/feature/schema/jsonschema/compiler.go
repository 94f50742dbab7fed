package jsonschema

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"millrace/broker/base/rawjson"
	"millrace/broker/feature/schema"
)

// The limits of compiling a schema with its imports.
const (
	maxNodes        = 50_000
	maxCompileSteps = 50_000_000
)

// compiler turns documents into nodes. After the first error it only returns placeholders.
type compiler struct {
	budget schema.Budget
	err    *schema.SyntaxError

	importNames  map[*document]string
	nodes        map[value]*node
	expressions  map[string]*expression
	patternBytes int
	index
}

func (c *compiler) fail(at value, format string, args ...any) {
	if c.err == nil {
		c.failAt(at.document, int(at.tokens[at.index].position), fmt.Sprintf(format, args...))
	}
}

func (c *compiler) failAt(d *document, offset int, message string) {
	c.err = schema.ErrorAt(d.text, offset, message)
	if name, imported := c.importNames[d]; imported {
		c.err = &schema.SyntaxError{Message: fmt.Sprintf("in the reference %.200q: %v", name, c.err)}
	}
}

const tooCostlyToCompile = "the schema takes too much work to compile"

// spend counts steps, and reports whether compiling may continue.
func (c *compiler) spend(at value, steps int) bool {
	if !c.budget.Spend(steps) {
		c.fail(at, tooCostlyToCompile)
	}
	return c.err == nil
}

// expect reports whether v has one of the kinds and compiling may continue.
func (c *compiler) expect(v value, k kinds) bool {
	if v.kind()&k == 0 && c.err == nil {
		c.fail(v, "%s must be of type %v, not %v", strings.TrimSpace("the value "+v.field()), k, v.kind())
	}
	return c.spend(v, 16)
}

// drafts holds the first and the last draft of the keywords that not all drafts have.
var drafts = map[string]span{
	"const": {6, 2020}, "contains": {6, 2020}, "propertyNames": {6, 2020},
	"if": {7, 2020}, "then": {7, 2020}, "else": {7, 2020},
	"$anchor": {2019, 2020}, "minContains": {2019, 2020}, "maxContains": {2019, 2020},
	"dependentRequired": {2019, 2020}, "dependentSchemas": {2019, 2020},
	"unevaluatedItems": {2019, 2020}, "unevaluatedProperties": {2019, 2020},
	"$recursiveAnchor": {2019, 2019}, "$recursiveRef": {2019, 2019}, "additionalItems": {4, 2019},
	"$dynamicAnchor": {2020, 2020}, "$dynamicRef": {2020, 2020}, "prefixItems": {2020, 2020},
}

// compile returns the node of a subschema in a resource. Its references are resolved later.
func (c *compiler) compile(v value, in *resource) *node {
	switch {
	case !c.expect(v, objectKind|booleanKind):
		return anything
	case v.kind() == booleanKind && v.scalar() == "false":
		return nothing
	case v.kind() == booleanKind || v.size() == 0:
		return anything
	case c.nodes[v] != nil:
		return c.nodes[v]
	case len(c.nodes) == maxNodes:
		c.fail(v, "the schema and its references have more than %d subschemas", maxNodes)
		return anything
	}
	b := builder{compiler: c, node: newNode(allKinds), source: v}
	c.nodes[v] = b.node
	c.identify(b.node, v, in)
	_, onlyRef := v.get("$ref")
	onlyRef = onlyRef && b.draft() < 2019
	for name, argument := range v.properties {
		if d, limited := drafts[name]; limited && (b.draft() < d.min || b.draft() > d.max) {
			continue
		}
		if c.spend(argument, 20) && !b.annotation(name, argument) && (!onlyRef || name == "$ref") {
			b.keyword(name, argument)
		}
	}
	if len(b.outline) > 0 && c.spend(v, 100+len(b.outline)) {
		b.shape, b.isAlias = sha256.Sum256(b.outline), string(b.outline) == "$ref;"
	}
	return b.node
}

// builder compiles the keywords of one subschema.
type builder struct {
	*compiler
	*node
	source  value
	outline []byte // what node.shape is the digest of
}

func (b *builder) draft() int { return b.resource.draft }

// annotation compiles a keyword that does not restrict values, and reports whether it knows the name.
func (b *builder) annotation(name string, v value) bool {
	switch name {
	case "definitions", "$defs":
		if b.expect(v, objectKind) {
			for _, definition := range v.properties {
				b.compile(definition, b.resource)
			}
		}
	case "$anchor":
		b.resource.addAnchor(b.text(v), b.node)
	case "$dynamicAnchor":
		b.resource.addAnchor(b.text(v), b.node)
		b.addDynamicAnchor(b.text(v), b.node)
	case "$recursiveAnchor":
		if b.flag(v) && b.resource.root == b.source {
			b.addDynamicAnchor("", b.node)
		}
	case "default":
		b.hasDefault = true
	default:
		return false
	}
	return true
}

// keyword compiles a keyword that restricts values, and adds it to the outline. It ignores other names.
func (b *builder) keyword(name string, v value) {
	switch {
	case b.assertion(name, v):
		b.outline = v.appendJSON(b.outline, true)
	case !b.applicator(name, v):
		return
	}
	b.outline = append(append(b.outline, name...), ';')
}

// assertion compiles a keyword without subschemas, and reports whether it knows the name.
func (b *builder) assertion(name string, v value) bool {
	switch name {
	case "type":
		b.kinds = b.types(v)
	case "const":
		b.enum = []value{v}
	case "enum":
		if b.expect(v, arrayKind) {
			constant := b.enum
			b.enum = slices.DeleteFunc(v.sortedItems(&b.budget), func(e value) bool { return constant != nil && !e.isAmong(constant, &b.budget) })
		}
	case "minimum":
		b.addBound(v, 1, b.isSet("exclusiveMinimum"))
	case "maximum":
		b.addBound(v, -1, b.isSet("exclusiveMaximum"))
	case "exclusiveMinimum":
		b.addExclusiveBound(v, 1)
	case "exclusiveMaximum":
		b.addExclusiveBound(v, -1)
	case "multipleOf":
		if b.multipleOf = new(b.number(v)); b.multipleOf.sign <= 0 || b.multipleOf.precision() > maxDivisorDigits {
			b.fail(v, "multipleOf must be greater than 0, and have at most %d significant digits", maxDivisorDigits)
		}
	case "minLength":
		b.sizes[stringSize].min = b.count(v)
	case "maxLength":
		b.sizes[stringSize].max = b.count(v)
	case "minItems":
		b.sizes[arraySize].min = b.count(v)
	case "maxItems":
		b.sizes[arraySize].max = b.count(v)
	case "minProperties":
		b.sizes[objectSize].min = b.count(v)
	case "maxProperties":
		b.sizes[objectSize].max = b.count(v)
	case "minContains":
		b.containsCount.min = b.count(v)
	case "maxContains":
		b.containsCount.max = b.count(v)
	case "pattern":
		b.pattern = b.expression(v)
	case "uniqueItems":
		b.uniqueItems = b.flag(v)
	case "required":
		b.required = b.names(v)
	default:
		return false
	}
	return true
}

// applicator compiles a keyword with subschemas, and reports whether it knows the name.
func (b *builder) applicator(name string, v value) bool {
	switch name {
	case "$ref", "$dynamicRef", "$recursiveRef":
		b.references = append(b.references, reference{from: b.node, keyword: name, at: v, target: b.text(v)})
	case "allOf":
		b.allOf = b.alternatives(v)
	case "anyOf":
		b.anyOf = b.alternatives(v)
	case "oneOf":
		b.oneOf = b.alternatives(v)
	case "not":
		b.not = b.child(v)
	case "if":
		b.condition = b.child(v)
	case "then":
		b.then = b.child(v)
	case "else":
		b.otherwise = b.child(v)
	case "prefixItems":
		b.prefix = b.list(v)
	case "items":
		if v.kind() == arrayKind && b.draft() < 2020 {
			b.prefix = b.list(v)
		} else {
			b.items = b.child(v)
		}
	case "additionalItems":
		additional := b.child(v)
		if items, ok := b.source.get("items"); ok && items.kind() == arrayKind {
			b.items = additional
		}
	case "contains":
		b.contains, b.containsMarks = b.child(v), b.draft() >= 2020
		b.outline = fmt.Append(b.outline, b.containsMarks)
	case "unevaluatedItems":
		b.unevaluatedItems = b.child(v)
	case "additionalProperties":
		b.additional = b.child(v)
	case "unevaluatedProperties":
		b.unevaluatedProperties = b.child(v)
	case "propertyNames":
		b.propertyNames = b.child(v)
	case "properties", "patternProperties", "dependencies", "dependentRequired", "dependentSchemas":
		for i := 0; b.expect(v, objectKind) && i < v.size(); i++ {
			b.member(name, v.key(i))
		}
	default:
		return false
	}
	return true
}

// member compiles one property of the object that is the argument of a keyword.
func (b *builder) member(keyword string, key value) {
	name, v := key.scalar(), key.following()
	b.outline = rawjson.AppendJavaString(b.outline, name)
	switch {
	case keyword == "properties":
		b.properties = append(b.properties, property{name, b.child(v)})
	case keyword == "patternProperties":
		b.patterns = append(b.patterns, patternProperty{b.expression(key), b.child(v)})
	case keyword == "dependentRequired" || keyword == "dependencies" && v.kind() == arrayKind:
		b.dependencies = append(b.dependencies, dependency{name: name, required: b.names(v)})
		b.outline = v.appendJSON(b.outline, true)
	default:
		b.dependencies = append(b.dependencies, dependency{name: name, schema: b.child(v)})
	}
}

func (b *builder) child(v value) *node {
	n := b.compile(v, b.resource)
	b.children, b.outline = append(b.children, n), append(b.outline, '*')
	return n
}

func (b *builder) list(v value) (nodes []*node) {
	b.outline = append(b.outline, '[')
	if b.expect(v, arrayKind) {
		for _, item := range v.items {
			nodes = append(nodes, b.child(item))
		}
	}
	return nodes
}

func (b *builder) alternatives(v value) []*node {
	nodes := b.list(v)
	if len(nodes) == 0 {
		b.fail(v, "the list of subschemas is empty")
	}
	return nodes
}

// isSet reports whether a keyword is true, as exclusiveMinimum and exclusiveMaximum may be in draft 4.
func (b *builder) isSet(keyword string) bool {
	v, ok := b.source.get(keyword)
	return ok && v.kind() == booleanKind && b.flag(v)
}

func (b *builder) addBound(v value, direction int, exclusive bool) {
	b.bounds = append(b.bounds, bound{b.number(v), direction, exclusive})
}

func (b *builder) addExclusiveBound(v value, direction int) {
	if b.draft() > 4 || v.kind() != booleanKind {
		b.addBound(v, direction, true)
	}
}

func (c *compiler) types(v value) (k kinds) {
	var names []string
	if v.kind() == arrayKind && v.size() > 0 {
		names = c.names(v)
	} else {
		names = []string{c.text(v)}
	}
	for _, name := range names {
		i := slices.IndexFunc(typeNames, func(t typeName) bool { return t.name == name })
		if i < 0 {
			c.fail(v, "the type %.30q is not object, array, string, number, integer, boolean or null", name)
			break
		}
		k |= typeNames[i].kinds
	}
	return k
}

func (c *compiler) names(v value) (names []string) {
	if c.expect(v, arrayKind) {
		for _, item := range v.items {
			names = append(names, c.text(item))
		}
	}
	return names
}

func (c *compiler) text(v value) string {
	if !c.expect(v, stringKind) {
		return ""
	}
	return v.scalar()
}

func (c *compiler) flag(v value) bool { return c.expect(v, booleanKind) && v.scalar() == "true" }

func (c *compiler) number(v value) number {
	if !c.expect(v, numberKinds) {
		return number{}
	}
	return parseNumber(v.scalar())
}

func (c *compiler) count(v value) int {
	n := c.number(v)
	if n.sign < 0 || !n.isInteger() {
		c.fail(v, "the count must be an integer that is not negative")
	}
	return n.count()
}
