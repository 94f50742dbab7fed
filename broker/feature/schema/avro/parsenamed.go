package avro

import (
	"slices"
	"strconv"
	"strings"
	"unicode"

	"millrace/broker/base/rawjson"
)

// parseNamed parses a record, an enum or a fixed, whose type is printed already.
func (p *parser) parseNamed(v *value, in scope, k kind) *node {
	n := p.newNode(k)
	n.named = &named{name: p.parseName(v, in)}
	p.memoryBytes += 160
	earlier := p.types[n.name]
	if earlier.text == p.texts {
		p.fail(v, in, "the type %s is defined twice; use only its name here", clip(n.name.String()))
	}
	p.types[n.name] = definition{n, p.texts, v}
	p.printDoc(v)
	switch k {
	case kindRecord:
		p.parseFields(v, in, n)
	case kindEnum:
		p.parseSymbols(v, in, n)
	default:
		p.parseSize(v, in, n)
	}
	if earlier.node != nil && !sameDefinition(n, earlier.node) {
		p.fail(v, in, "a reference defines the type %s differently", clip(n.name.String()))
	}
	p.printProperties(v, typeKeys(kindNames[k]))
	aliases := p.parseAliases(v, in, func(text string) string {
		alias := nameIn(n.name.space, text)
		if alias.space == n.name.space {
			return alias.simple
		}
		return alias.space + "." + alias.simple
	})
	for _, alias := range aliases {
		n.aliases = append(n.aliases, nameIn(n.name.space, alias))
	}
	p.print("}")
	return n
}

func declaredName(v *value, in scope) name {
	space, ok := v.getString("namespace")
	if !ok {
		space = in.space
	}
	text, _ := v.getString("name")
	return nameIn(space, text)
}

func (p *parser) parseName(v *value, in scope) name {
	member := p.require(v, in, "name", shapeString, "a string")
	n := declaredName(v, in)
	switch {
	case len(n.space) > maxNameBytes:
		p.fail(v, in, "the namespace has more than %d bytes", maxNameBytes)
	case n.space == "" && slices.Contains(kindNames[:len(primitives)], n.simple):
		p.fail(member, in, "%s is the name of a primitive type", member)
	}
	p.printMember("name", n.simple)
	space := in.space
	if n.space != in.space {
		p.printMember("namespace", n.space)
		space = p.keep(n.space)
	}
	p.checkName(member, in, n.simple)
	return name{space, p.keep(n.simple)}
}

// checkName makes sure, among other things, that a name needs no escapes in JSON.
func (p *parser) checkName(v *value, in scope, text string) {
	valid := text != ""
	for i, r := range text {
		valid = valid && (r == '_' || unicode.IsLetter(r) || i > 0 && unicode.IsDigit(r))
	}
	switch {
	case !valid:
		p.fail(v, in, "the name %s must start with a letter or '_', and have only letters, digits and '_'", v)
	case len(text) > maxNameBytes:
		p.fail(v, in, "a name has more than %d bytes", maxNameBytes)
	}
}

// parseAliases returns and prints the distinct aliases, each as shorten writes it.
func (p *parser) parseAliases(v *value, in scope, shorten func(string) string) []string {
	if v.get("aliases") == nil {
		return nil
	}
	list := p.require(v, in, "aliases", shapeArray|shapeNull, "an array")
	var aliases []string
	seen := map[string]bool{}
	for i := range list.items {
		item := &list.items[i]
		if item.shape != shapeString || len(item.text) > 2*maxNameBytes {
			p.fail(item, in, "the alias %s is not a name", item)
		}
		if alias := shorten(item.text); !seen[alias] {
			seen[alias] = true
			aliases = append(aliases, p.keep(alias))
		}
	}
	if aliases != nil {
		p.printList("aliases", aliases)
	}
	return aliases
}

func (p *parser) parseFields(v *value, in scope, n *node) {
	list := p.require(v, in, "fields", shapeArray, "an array")
	count := len(list.items)
	n.members, n.fields, n.children = make([]string, count), make([]field, count), make([]*node, count)
	p.memoryBytes += 48 * count
	p.print(`,"fields":[`)
	for i := range list.items {
		p.out = appendComma(p.out, i)
		p.parseField(&list.items[i], scope{space: n.name.space, record: n.name.simple, depth: in.depth}, n, i)
	}
	p.print("]")
	p.sortMembers(list, in, n)
}

func (p *parser) parseField(v *value, in scope, record *node, i int) {
	if v.shape != shapeObject {
		p.fail(v, in, "a field must be an object, not %s", v)
	}
	member := p.require(v, in, "name", shapeString, "a string")
	p.checkName(member, in, member.text)
	in.field, record.members[i] = member.text, p.keep(member.text)
	member = p.require(v, in, "type", typeShapes, "a type")
	p.out = append(rawjson.AppendJavaString(append(p.out, `{"name":`...), in.field), `,"type":`...)
	n := p.parseType(member, in)
	record.children[i] = n
	p.printDoc(v)
	if member = v.get("default"); member != nil {
		record.fields[i].defaultJSON = p.parseDefault(*member, n)
	}
	if order, ok := v.getString("order"); ok {
		switch order = strings.ToLower(order); order {
		case "ascending":
		case "descending", "ignore":
			p.printMember("order", order)
		default:
			p.fail(v.get("order"), in, "the order must be ascending, descending or ignore")
		}
	}
	record.fields[i].aliases = p.parseAliases(v, in, func(text string) string { return text })
	p.printProperties(v, fieldKeys)
	p.print("}")
}

// parseDefault prints a default and returns its JSON. Java takes a number in quotes for the default of a float or a double.
func (p *parser) parseDefault(v value, n *node) string {
	if (n.kind == kindFloat || n.kind == kindDouble) && v.shape == shapeString && rawjson.IsNumber([]byte(v.text)) {
		v.shape = shapeNumber
		if !strings.ContainsAny(v.text, ".eE") {
			v.text += ".0"
		}
	}
	p.print(`,"default":`)
	start := len(p.out)
	p.out = appendJSON(p.out, &v)
	p.memoryBytes += 8 + len(p.out) - start
	return string(p.out[start:])
}

func (p *parser) parseSymbols(v *value, in scope, n *node) {
	list := p.require(v, in, "symbols", shapeArray, "an array")
	n.members = make([]string, len(list.items))
	for i := range list.items {
		item := &list.items[i]
		if item.shape != shapeString {
			p.fail(item, in, "a symbol must be a string, not %s", item)
		}
		p.checkName(item, in, item.text)
		n.members[i] = p.keep(item.text)
	}
	p.printList("symbols", n.members)
	p.sortMembers(list, in, n)
	if symbol, ok := v.getString("default"); ok {
		if n.member(symbol) < 0 {
			p.fail(v.get("default"), in, "the default %s is not a symbol of the %s", v.get("default"), n)
		}
		n.open = true
		p.printMember("default", symbol)
	}
}

func (p *parser) sortMembers(list *value, in scope, n *node) {
	n.sorted = make([]int32, len(n.members))
	for i := range n.sorted {
		n.sorted[i] = int32(i)
	}
	slices.SortFunc(n.sorted, func(a, b int32) int { return strings.Compare(n.members[a], n.members[b]) })
	for i := 1; i < len(n.sorted); i++ {
		if a, b := n.sorted[i-1], n.sorted[i]; n.members[a] == n.members[b] {
			p.fail(&list.items[max(a, b)], in, "the %s has %q twice", n, clip(n.members[a]))
		}
	}
}

func (p *parser) parseSize(v *value, in scope, n *node) {
	member := p.require(v, in, "size", shapeNumber, "a number")
	size, err := strconv.ParseUint(member.text, 10, 31)
	if err != nil {
		p.fail(member, in, "the size must be a whole number from 0 to 2147483647, not %s", member)
	}
	n.size = int(size)
	n.logical = parseLogical(v, n)
	p.print(`,"size":` + member.text)
}

// sameDefinition reports whether two definitions have the same encoding. The named types in them are compared where they are defined.
func sameDefinition(a, b *node) bool {
	return a.kind == b.kind && a.logical == b.logical && (a.named == nil || a.size == b.size && slices.Equal(a.members, b.members)) &&
		slices.EqualFunc(a.children, b.children, func(a, b *node) bool {
			return a.kind == b.kind && a.label() == b.label() && (a.named != nil || sameDefinition(a, b))
		})
}
