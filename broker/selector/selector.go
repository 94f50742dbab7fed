package selector

import (
	"cmp"
	"fmt"
	"strings"
	"unicode/utf8"

	"millrace/segment/batch"
)

// The limits of a selector.
const (
	MaxBytes        = 4096
	MaxDepth        = 32 // of parentheses
	MaxHeaders      = 16 // different names
	MaxPatternBytes = 256
	// MaxSteps bounds the work for one record, and MaxBatchSteps that for all records of a batch.
	MaxSteps      = 1 << 20
	MaxBatchSteps = 1 << 26
)

// A step is one operation, or the work on a few bytes. It takes about 5 ns.
const (
	comparedBytesPerStep = 32
	searchedBytesPerStep = 4
)

// bytesPerToken bounds the memory of the nodes for one token.
const bytesPerToken = 256

// Outcome is the result of a selector for one record.
type Outcome uint8

// The outcomes.
const (
	NoMatch Outcome = iota // the selector is FALSE or UNKNOWN
	Match
	Undecided // the selector takes too many steps
)

// Selector is a parsed selector.
type Selector struct {
	text    string
	headers []string // the names that root refers to by index
	root    *node
}

// Error says where and why a selector is invalid.
type Error struct {
	Position int // in characters, from 1
	Message  string
}

func (e *Error) Error() string { return fmt.Sprintf("at position %d: %s", e.Position, e.Message) }

// errorAt returns the Error for a byte offset of text.
func errorAt(text string, offset int, format string, args ...any) *Error {
	return &Error{Position: utf8.RuneCountInString(text[:offset]) + 1, Message: fmt.Sprintf(format, args...)}
}

// Parse parses and checks a selector. The error is an *Error.
func Parse(text string) (*Selector, error) {
	tokens, err := lex(text)
	if err != nil {
		return nil, err
	}
	p := parser{compiler: compiler{text: text}, tokens: tokens}
	root := p.asCondition(p.disjunction())
	if p.tokens[0].kind != tokenEnd {
		p.unexpected("an operator or the end")
	}
	if err := cmp.Or(p.syntaxErr, p.err); err != nil {
		return nil, err
	}
	return &Selector{text: text, headers: p.headers, root: root}, nil
}

// MemoryBytes estimates the memory of the Selector for text, without building it.
func MemoryBytes(text string) int {
	tokens, _ := lex(text)
	wildcards := strings.Count(text, "%") + strings.Count(text, "_")
	return len(text) + len(tokens)*bytesPerToken + wildcards*bytesPerToken/2
}

// String returns the text that was parsed.
func (s *Selector) String() string { return s.text }

// Evaluate applies the selector to a record with the given timestamp, and also returns the steps that it took. The
// record is one of batchRecords, which have equal parts of MaxBatchSteps. A nil Selector matches every record.
func (s *Selector) Evaluate(r *batch.Record, timestampMs int64, batchRecords int) (_ Outcome, steps int) {
	if s == nil {
		return Match, 0
	}
	limit := min(MaxSteps, MaxBatchSteps/max(batchRecords, 1))
	switch result, steps := s.evaluate(r, timestampMs, limit); {
	case steps > limit:
		return Undecided, steps
	case result == isTrue:
		return Match, steps
	default:
		return NoMatch, steps
	}
}

// fields are the values of one record that a selector can refer to. A nil slice is NULL.
type fields struct {
	headers     [MaxHeaders][]byte
	key         []byte
	timestampMs int64
	stepsLeft   int // negative: the evaluation is being abandoned, and its result is not valid
}

// spend counts n steps, and reports whether they were left.
func (f *fields) spend(n int) bool {
	if f.stepsLeft >= 0 {
		f.stepsLeft -= n
	}
	return f.stepsLeft >= 0
}

func (s *Selector) evaluate(r *batch.Record, timestampMs int64, limit int) (_ truth, steps int) {
	var f fields
	f.key, f.timestampMs, f.stepsLeft = r.Key, timestampMs, limit
	if len(s.headers) > 0 {
		r.HeaderValues(s.headers, f.headers[:])
	}
	result := s.root.truth(&f)
	return result, limit - f.stepsLeft
}
