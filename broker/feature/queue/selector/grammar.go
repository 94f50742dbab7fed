package selector

import "slices"

// The grammar, from the loosest binding to the tightest. The next token decides every choice, so the parser never
// backtracks. The grammar does not tell conditions from values: the compiler's methods do.
//
//	disjunction = conjunction { "OR" conjunction }
//	conjunction = negation { "AND" negation }
//	negation    = { "NOT" } sum [ comparison sum | "IS" [ "NOT" ] "NULL" | [ "NOT" ] predicate ]
//	predicate   = "BETWEEN" sum "AND" sum | "IN" "(" factor { "," factor } ")" | "LIKE" string [ "ESCAPE" string ]
//	sum         = product { ( "+" | "-" ) product }
//	product     = factor { ( "*" | "/" | "%" ) factor }
//	factor      = [ "+" | "-" ] ( number | string | name | field | "TRUE" | "FALSE" | "KEY" | "TIMESTAMP" | "(" disjunction ")" )
//
// A field is one token, without spaces. No selector without fields has "." or "[" directly after an operand, so a name alone, a quoted
// "value.a" and KEY are not fields.
//
//	field       = ( "KEY" | "VALUE" ) step { step }
//	step        = "." name | "[" digits "]"

// parser builds the nodes of a selector. After a syntax error it skips to the end, so its methods need no checks.
type parser struct {
	compiler
	tokens    []token // the last one is never consumed
	syntaxErr *Error
}

// accept consumes the next token and returns its text, if it is one of the symbols. Otherwise it returns "".
func (p *parser) accept(symbols ...string) string {
	t := p.tokens[0]
	if t.kind != tokenSymbol || !slices.Contains(symbols, t.text) {
		return ""
	}
	p.tokens = p.tokens[1:]
	return t.text
}

func (p *parser) expect(symbol string) {
	if p.accept(symbol) == "" {
		p.unexpected(symbol)
	}
}

// unexpected reports that the next token is not what the grammar allows.
func (p *parser) unexpected(expected string) {
	switch t := p.tokens[0]; {
	case p.syntaxErr != nil:
	case t.kind == tokenEnd:
		p.syntaxErr = errorAt(p.text, t.offset, "expected %s, found the end", expected)
	case t.text == "NULL":
		p.syntaxErr = errorAt(p.text, t.offset, "expected %s, found NULL; use IS NULL or IS NOT NULL", expected)
	default:
		p.syntaxErr = errorAt(p.text, t.offset, "expected %s, found %.40s", expected, t.text)
	}
	p.tokens = p.tokens[len(p.tokens)-1:]
}

func (p *parser) disjunction() *node { return p.junction(opOr, "OR", p.conjunction) }
func (p *parser) conjunction() *node { return p.junction(opAnd, "AND", p.negation) }

func (p *parser) junction(op operation, keyword string, term func() *node) *node {
	first := term()
	if p.accept(keyword) == "" {
		return first
	}
	operands := []*node{p.asCondition(first), p.asCondition(term())}
	for p.accept(keyword) != "" {
		operands = append(operands, p.asCondition(term()))
	}
	return combine(op, operands...)
}

func (p *parser) negation() *node {
	nots := 0
	for p.accept("NOT") != "" {
		nots++
	}
	n := p.test(p.sum())
	if nots > 0 {
		n = p.asCondition(n)
	}
	if nots%2 == 1 {
		n = combine(opNot, n)
	}
	return n
}

// test parses what may follow the first sum of a negation.
func (p *parser) test(left *node) *node {
	switch symbol := p.accept("=", "<>", "!=", "<", "<=", ">", ">=", "IS", "NOT", "BETWEEN", "IN", "LIKE"); symbol {
	case "":
		return left
	case "IS":
		n := combine(opIsNull, left)
		if p.accept("NOT") != "" {
			n = combine(opNot, n)
		}
		p.expect("NULL")
		return n
	case "NOT":
		return combine(opNot, p.predicate(left, p.accept("BETWEEN", "IN", "LIKE")))
	case "BETWEEN", "IN", "LIKE":
		return p.predicate(left, symbol)
	default:
		return p.compare(left, orderings[symbol], p.sum())
	}
}

func (p *parser) predicate(left *node, keyword string) *node {
	switch keyword {
	case "BETWEEN":
		// Evaluating left twice does not compound, because a number or text cannot contain a condition.
		low := p.compare(left, greater|equal, p.sum())
		p.expect("AND")
		return combine(opAnd, low, p.compare(left, less|equal, p.sum()))
	case "IN":
		p.expect("(")
		var items []*node
		for more := true; more; more = p.accept(",") != "" {
			offset := p.tokens[0].offset
			items = p.addItem(items, p.factor(), offset)
		}
		p.expect(")")
		return p.in(left, items)
	case "LIKE":
		n := combine(opLike, p.asText(left))
		source, escape := p.quoted(), token{}
		if p.accept("ESCAPE") != "" {
			escape = p.quoted()
		}
		n.pattern = p.pattern(source, escape)
		return n
	}
	p.unexpected("BETWEEN, IN or LIKE")
	return left
}

func (p *parser) quoted() token {
	t := p.tokens[0]
	if t.kind != tokenString {
		p.unexpected("a string in single quotes")
		return token{kind: tokenString, text: "''"}
	}
	p.tokens = p.tokens[1:]
	return t
}

func (p *parser) sum() *node     { return p.calculation(p.product, "+", "-") }
func (p *parser) product() *node { return p.calculation(p.factor, "*", "/", "%") }

func (p *parser) calculation(operand func() *node, operators ...string) *node {
	n := operand()
	for operator := p.accept(operators...); operator != ""; operator = p.accept(operators...) {
		n = combine(arithmetic[operator], p.asNumber(n), p.asNumber(operand()))
	}
	return n
}

func (p *parser) factor() *node {
	offset := p.tokens[0].offset
	sign := p.accept("+", "-")
	if t := p.tokens[0]; t.kind == tokenNumber {
		p.tokens = p.tokens[1:]
		return p.number(sign+t.text, offset)
	}
	n := p.operand()
	switch sign {
	case "+":
		return p.asNumber(n)
	case "-":
		return combine(opSubtract, &node{op: opNumber, offset: offset, constant: integer(0)}, p.asNumber(n))
	}
	return n
}

var keywordOperands = map[string]operation{"TRUE": opTrue, "FALSE": opFalse, "KEY": opKey, "TIMESTAMP": opTimestamp}

func (p *parser) operand() *node {
	if p.accept("(") != "" {
		n := p.disjunction()
		p.expect(")")
		return n
	}
	t := p.tokens[0]
	var n *node
	switch op, isOperand := keywordOperands[t.text]; {
	case t.kind == tokenString:
		n = &node{op: opString, offset: t.offset, bytes: append([]byte{}, unquote(t.text)...)}
		n.instant = parseInstant(n.bytes)
	case t.kind == tokenName:
		n = p.header(t.text, t.offset)
	case t.kind == tokenQuotedName:
		n = p.header(unquote(t.text), t.offset)
	case t.kind == tokenField:
		n = p.field(t.text, t.offset)
	case isOperand:
		n = &node{op: op, offset: t.offset}
	default:
		p.unexpected("a header name or a value")
		return &node{op: opHeader}
	}
	p.tokens = p.tokens[1:]
	return n
}
