package jsonschema

import (
	"cmp"
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"unicode/utf8"
	"unsafe"

	"millrace/broker/base/rawjson"
	"millrace/broker/feature/schema"
)

// kinds is a set of the types of JSON values. A value has exactly one.
type kinds uint8

const (
	nullKind kinds = 1 << iota
	booleanKind
	integerKind
	fractionKind // a number that is not an integer
	stringKind
	arrayKind
	objectKind

	numberKinds = integerKind | fractionKind
	allKinds    = objectKind<<1 - 1
)

type typeName struct {
	name  string
	kinds kinds
}

var typeNames = []typeName{
	{"object", objectKind}, {"array", arrayKind}, {"string", stringKind}, {"number", numberKinds}, {"integer", integerKind},
	{"boolean", booleanKind}, {"null", nullKind},
}

func (k kinds) String() string {
	var names []string
	for _, t := range typeNames {
		if k&t.kinds == t.kinds || t.kinds == numberKinds && k&fractionKind != 0 {
			names = append(names, t.name)
			k &^= t.kinds
		}
	}
	return strings.Join(names, " or ")
}

// each yields the members of the set.
func (k kinds) each(yield func(kinds) bool) {
	for k != 0 && yield(k&-k) {
		k &= k - 1
	}
}

// document is a JSON text with a token for each key and value, in the order of the text. A key's value follows it.
type document struct {
	text      string
	tokens    []token
	keys      []int32 // indexes of tokens; the keys of each object are adjacent and sorted
	unescaped []byte  // the strings that have escapes
}

type token struct {
	kind     kinds
	escaped  bool  // from refers to unescaped instead of text
	position int32 // in the text
	// from and size locate the characters of a scalar, or an object's part of keys. In an array, size counts the items.
	from, size int32
	next       int32 // the first token that is not part of this value
}

// value is a key or a value in a document.
type value struct {
	*document
	index int32
}

func (d *document) root() value { return value{d, 0} }

func (v value) kind() kinds { return v.tokens[v.index].kind }

// size counts the items of an array, the properties of an object, or the bytes of a scalar.
func (v value) size() int { return int(v.tokens[v.index].size) }

// scalar returns the content of a string, or the text of a number, a boolean or null.
func (v value) scalar() string {
	t := &v.tokens[v.index]
	if t.escaped {
		return view(v.unescaped[t.from : t.from+t.size])
	}
	return v.text[t.from : t.from+t.size]
}

// view returns b as a string, which is valid only while b is unchanged.
func view(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// following returns the next item of the same array, or the value of a key, or the next key of the same object.
func (v value) following() value { return value{v.document, v.tokens[v.index].next} }

func (v value) first() value { return value{v.document, v.index + 1} }

// items yields the items of an array.
func (v value) items(yield func(int, value) bool) {
	for i, item := 0, v.first(); i < v.size() && yield(i, item); i++ {
		item = item.following()
	}
}

// key returns the key of an object that is number i in sorted order.
func (v value) key(i int) value { return value{v.document, v.keys[int(v.tokens[v.index].from)+i]} }

// properties yields the properties of an object, sorted by name.
func (v value) properties(yield func(string, value) bool) {
	for i := range v.size() {
		if key := v.key(i); !yield(key.scalar(), key.following()) {
			return
		}
	}
}

// get returns a property of an object. It takes searchSteps.
func (v value) get(name string) (value, bool) {
	t := &v.tokens[v.index]
	i, found := slices.BinarySearchFunc(v.keys[t.from:t.from+t.size], name, func(key int32, name string) int {
		return strings.Compare(value{v.document, key}.scalar(), name)
	})
	if !found {
		return value{}, false
	}
	return v.key(i).following(), true
}

// searchSteps is the cost of a binary search for name among n names.
func searchSteps(name string, n int) int { return 1 + (2+len(name)/32)*bits.Len(uint(n)) }

// compare orders values so that those that JSON Schema calls equal are adjacent. It returns 0 once the budget is used up.
func compare(a, b value, budget *schema.Budget) int {
	if !budget.Spend(3) {
		return 0
	}
	order := cmp.Compare(a.kind(), b.kind())
	switch {
	case order != 0:
		return order
	case a.kind()&numberKinds != 0:
		budget.Spend(6 + a.size() + b.size())
		return parseNumber(a.scalar()).compare(parseNumber(b.scalar()))
	case a.size() != b.size():
		return cmp.Compare(a.size(), b.size())
	case a.kind() == arrayKind:
		for i, x, y := 0, a.first(), b.first(); order == 0 && i < a.size() && budget.Steps >= 0; i++ {
			order, x, y = compare(x, y, budget), x.following(), y.following()
		}
	case a.kind() == objectKind:
		for i := 0; order == 0 && i < a.size() && budget.Steps >= 0; i++ {
			if order = compare(a.key(i), b.key(i), budget); order == 0 {
				order = compare(a.key(i).following(), b.key(i).following(), budget)
			}
		}
	default:
		budget.Spend(a.size() / 32)
		return strings.Compare(a.scalar(), b.scalar())
	}
	return order
}

// sortedItems returns the items of an array in the order of compare. The result is not nil.
func (v value) sortedItems(budget *schema.Budget) []value {
	if !budget.Spend(16 * v.size()) {
		return []value{}
	}
	items := make([]value, v.size())
	for i, item := range v.items {
		items[i] = item
	}
	slices.SortFunc(items, func(a, b value) int { return compare(a, b, budget) })
	return items
}

// isAmong reports whether v is in a result of sortedItems.
func (v value) isAmong(sorted []value, budget *schema.Budget) bool {
	_, found := slices.BinarySearchFunc(sorted, v, func(a, b value) int { return compare(a, b, budget) })
	return found
}

// appendJSON appends v without white space and without needless escapes. Numbers stay as they were written.
func (v value) appendJSON(dst []byte, sortKeys bool) []byte {
	switch v.kind() {
	case stringKind:
		return rawjson.AppendJavaString(dst, v.scalar())
	case arrayKind:
		dst = append(dst, '[')
		for i, item := range v.items {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = item.appendJSON(dst, sortKeys)
		}
		return append(dst, ']')
	case objectKind:
		dst = append(dst, '{')
		for i, key := 0, v.first(); i < v.size(); i, key = i+1, key.following().following() {
			if i > 0 {
				dst = append(dst, ',')
			}
			if sortKeys {
				key = v.key(i)
			}
			dst = key.following().appendJSON(append(rawjson.AppendJavaString(dst, key.scalar()), ':'), sortKeys)
		}
		return append(dst, '}')
	}
	return append(dst, v.scalar()...)
}

// field returns the path from the root to v, such as items[2].price. The document may be incomplete.
func (v value) field() string {
	path := ""
	for at := v.root(); at.index < v.index; {
		child, i := at.first(), 0
		for child.following().index != 0 && child.following().index <= v.index {
			child, i = child.following(), i+1
		}
		switch {
		case at.kind() == arrayKind:
			path = joinPath(path, fmt.Sprintf("[%d]", i))
		case i%2 == 0:
			path = joinPath(path, clip(child.scalar(), maxQuotedBytes))
		default:
			path = joinPath(path, clip(value{v.document, child.index - 1}.scalar(), maxQuotedBytes))
		}
		at = child
	}
	return strings.Clone(path)
}

// The limits of what a message quotes.
const (
	maxQuotedBytes = 100
	maxPathBytes   = 500
)

func joinPath(outer, inner string) string {
	if outer != "" && inner != "" && inner[0] != '[' {
		outer += "."
	}
	return clip(outer+inner, maxPathBytes)
}

func clip(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	for !utf8.RuneStart(s[limit]) {
		limit--
	}
	return s[:limit] + "..."
}
