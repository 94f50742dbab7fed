package selector

import (
	"bytes"
	"math/bits"
	"slices"
	"sort"
)

// truth is a value of SQL's three-valued logic. In this order, AND is the minimum and OR is the maximum.
type truth uint8

const (
	isFalse truth = iota
	isUnknown
	isTrue
	isUndecided // only of a whole selector
)

func truthOf(b bool) truth {
	if b {
		return isTrue
	}
	return isFalse
}

// ordering is a set of outcomes of a comparison.
type ordering uint8

const (
	less ordering = 1 << iota
	equal
	greater
)

// has reports whether the set contains the outcome -1, 0 or +1.
func (o ordering) has(outcome int) truth { return truthOf(o>>uint(outcome+1)&1 != 0) }

// kind is the type of a node, worded for error messages.
type kind string

const (
	kindCondition kind = "a condition"
	kindNumber    kind = "a number"
	kindText      kind = "a string"
)

type operation uint8

const (
	// Conditions.
	opTrue operation = iota
	opFalse
	opNot
	opAnd
	opOr
	opIsNull
	opEqualTexts
	opOrderTexts
	opCompareNumbers
	opCompareTruths
	opInTexts // the operands after the first are sorted
	opInNumbers
	opLike
	opTextAsTruth

	// Numbers.
	opNumber
	opTimestamp
	opTextAsNumber
	opAdd
	opSubtract
	opMultiply
	opDivide
	opRemainder

	// Texts.
	opString
	opKey
	opHeader
	opField
)

func (op operation) kind() kind {
	switch {
	case op < opNumber:
		return kindCondition
	case op < opString:
		return kindNumber
	}
	return kindText
}

// node is one operation of a selector. It is a struct and not an interface because a call through an interface would move
// the record's fields to the heap.
type node struct {
	op       operation
	accepted ordering // of a comparison
	instants notation // of a comparison or opInTexts: unless it is noInstant, texts in at least this notation are compared as instants
	operands []*node
	index    int     // of opHeader in Selector.headers, and of opField in Selector.paths
	bytes    []byte  // of opString, never nil
	instant  instant // of opString
	constant number  // of opNumber
	pattern  pattern // of opLike
	offset   int     // in the selector's text, for errors
}

// truth evaluates a condition.
func (n *node) truth(f *fields) truth {
	if !f.spend(1) {
		return isUnknown
	}
	switch n.op {
	case opTrue:
		return isTrue
	case opFalse:
		return isFalse
	case opNot:
		return isTrue - n.operands[0].truth(f)
	case opAnd:
		result := isTrue
		for i := 0; i < len(n.operands) && result != isFalse && f.stepsLeft >= 0; i++ {
			result = min(result, n.operands[i].truth(f))
		}
		return result
	case opOr:
		result := isFalse
		for i := 0; i < len(n.operands) && result != isTrue && f.stepsLeft >= 0; i++ {
			result = max(result, n.operands[i].truth(f))
		}
		return result
	case opIsNull:
		before := f.failedReads
		isNull := n.operands[0].isNull(f)
		if isNull && f.failedReads > before {
			return isUnknown
		}
		return truthOf(isNull)
	case opEqualTexts, opOrderTexts:
		a, b := n.operands[0].text(f), n.operands[1].text(f)
		if a == nil || b == nil || !f.spend(min(len(a), len(b))/comparedBytesPerStep) {
			return isUnknown
		}
		if n.instants != noInstant {
			if x, y := n.operands[0].instantOf(a, f), n.operands[1].instantOf(b, f); min(x.notation, y.notation) >= n.instants {
				return n.accepted.has(x.compare(y))
			}
		}
		if n.op == opEqualTexts {
			return truthOf(bytes.Equal(a, b) == (n.accepted == equal))
		}
		return n.accepted.has(bytes.Compare(a, b))
	case opCompareNumbers:
		a, b := n.operands[0].number(f), n.operands[1].number(f)
		if a.form == null || b.form == null {
			return isUnknown
		}
		return n.accepted.has(a.compare(b))
	case opCompareTruths:
		a, b := n.operands[0].truth(f), n.operands[1].truth(f)
		if a == isUnknown || b == isUnknown {
			return isUnknown
		}
		return truthOf((a == b) == (n.accepted == equal))
	case opInNumbers:
		a := n.operands[0].number(f)
		if a.form == null || !f.spend(len(n.operands)) {
			return isUnknown
		}
		return truthOf(slices.ContainsFunc(n.operands[1:], func(item *node) bool { return a.compare(item.constant) == 0 }))
	}
	return n.testText(n.operands[0].text(f), f)
}

// hasUnknownTerm reports whether n is a conjunction that cannot be TRUE, because a term is UNKNOWN although it reads all its values.
func (n *node) hasUnknownTerm(f *fields) bool {
	for i := 0; n.op == opAnd && i < len(n.operands); i++ {
		before := f.failedReads
		if n.operands[i].truth(f) == isUnknown && f.failedReads == before {
			return true
		}
	}
	return false
}

// testText evaluates the conditions on one text.
func (n *node) testText(text []byte, f *fields) truth {
	switch {
	case text == nil:
		return isUnknown
	case n.op == opLike:
		return truthOf(n.pattern.match(text, f))
	case n.op == opInTexts:
		if n.instants != noInstant {
			if x := n.operands[0].instantOf(text, f); x.notation >= n.instants && f.spend(len(n.operands)) {
				return truthOf(slices.ContainsFunc(n.operands[1:], func(item *node) bool { return item.instant == x }))
			}
		}
		f.spend(bits.Len(uint(len(n.operands))))
		items := n.operands[1:]
		_, found := sort.Find(len(items), func(i int) int { return bytes.Compare(text, items[i].bytes) })
		return truthOf(found)
	case len(text) == len("true") && bytes.EqualFold(text, []byte("true")):
		return isTrue
	case len(text) == len("false") && bytes.EqualFold(text, []byte("false")):
		return isFalse
	}
	return isUnknown
}

func (n *node) isNull(f *fields) bool {
	switch n.op.kind() {
	case kindCondition:
		return n.truth(f) == isUnknown
	case kindNumber:
		return n.number(f).form == null
	}
	return n.text(f) == nil
}

// number evaluates a node of kindNumber.
func (n *node) number(f *fields) number {
	if !f.spend(1) {
		return number{}
	}
	switch n.op {
	case opNumber:
		return n.constant
	case opTimestamp:
		if f.timestampMs < 0 { // the record has none
			return number{}
		}
		return integer(f.timestampMs)
	case opTextAsNumber:
		text := n.operands[0].text(f)
		f.spend(min(len(text), maxNumberBytes))
		if parsed := parseNumber(text); parsed.form != null {
			return parsed
		}
		if isLongNumber(text) {
			f.failRead()
		}
		return n.operands[0].instantOf(text, f).milliseconds()
	}
	a, b := n.operands[0].number(f), n.operands[1].number(f)
	if n.op == opRemainder && !f.spend(remainderSteps(a, b)) {
		return number{}
	}
	result := calculate(n.op, a, b)
	if overflow := result.form == null && a.form != null && b.f != 0; overflow {
		f.failRead()
	}
	return result
}

// instantOf reads the text of a node of kindText as an instant. A header or the key never is one.
func (n *node) instantOf(text []byte, f *fields) instant {
	if n.op == opField && f.spend(instantSteps) {
		return parseInstant(text)
	}
	return n.instant
}

// text evaluates a node of kindText. nil is NULL.
func (n *node) text(f *fields) []byte {
	switch n.op {
	case opHeader:
		return f.headers[n.index]
	case opField:
		return f.field(n.index)
	case opKey:
		return f.key
	}
	return n.bytes
}
