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
	MaxFields       = 16 // different paths; see pathSet
	MaxPatternBytes = 256
	// MaxSteps bounds the work for one record, and MaxBatchSteps that for all records of a batch. Each byte of a key or a value of
	// which fields are named adds stepsPerJSONByte.
	MaxSteps      = 1 << 20
	MaxBatchSteps = 1 << 26
)

// A step is one operation, or the work on a few bytes. It takes about 5 ns.
const (
	comparedBytesPerStep = 32
	searchedBytesPerStep = 4
	scannedBytesPerStep  = 2 // of JSON with many short values
	// stepsPerJSONByte suffices for the scan, and for six searches of all its strings.
	stepsPerJSONByte = 2
)

// bytesPerToken bounds the memory of the nodes for one token.
const bytesPerToken = 256

// Outcome is the result of a selector for one record.
type Outcome uint8

// The outcomes.
const (
	NoMatch Outcome = iota // the selector is FALSE or UNKNOWN
	Match
	Undecided // the selector takes too many steps, or its result depends on something that cannot be read
)

// Selector is a parsed selector.
type Selector struct {
	text    string
	headers []string // the names that root refers to by index
	paths   []Path   // likewise
	root    *node

	ofKey, ofValue pathSet
}

// Decoded holds the key and the value of a record as JSON. An empty one has no fields, and a malformed one is unreadable.
type Decoded struct {
	Key, Value []byte
	// Lenient makes everything that is unreadable NULL. It suits a search, which neither deletes records nor controls access.
	Lenient bool
}

// Unreadable stands for a key or a value that the caller has failed to decode. It must not be modified.
var Unreadable = []byte("?")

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
	s := &Selector{text: text, headers: p.headers, paths: p.paths, root: root}
	for i, path := range s.paths {
		if path.inKey {
			s.ofKey |= 1 << i
		} else {
			s.ofValue |= 1 << i
		}
	}
	return s, nil
}

// MemoryBytes estimates the memory of the Selector for text, without building it.
func MemoryBytes(text string) int {
	tokens, _ := lex(text)
	wildcards := strings.Count(text, "%") + strings.Count(text, "_")
	n := len(text) + len(tokens)*bytesPerToken + wildcards*bytesPerToken/2
	for _, t := range tokens {
		if t.kind == tokenField { // a step has at least two bytes
			n += len(t.text) * bytesPerToken / 8
		}
	}
	return n
}

// String returns the text that was parsed.
func (s *Selector) String() string { return s.text }

// Headers returns the names of the headers that the selector reads. The caller must not change them. s may be nil.
func (s *Selector) Headers() []string {
	if s == nil {
		return nil
	}
	return s.headers
}

// Fields returns the different fields that the selector names. The caller must not change them.
func (s *Selector) Fields() []Path { return s.paths }

// UsesKey reports whether the selector names a field of the key. s may be nil.
func (s *Selector) UsesKey() bool { return s != nil && s.ofKey != 0 }

// UsesValue reports whether the selector names a field of the value. s may be nil.
func (s *Selector) UsesValue() bool { return s != nil && s.ofValue != 0 }

// UsesFields reports whether the selector names any field. s may be nil.
func (s *Selector) UsesFields() bool { return s != nil && len(s.paths) > 0 }

// EvaluateWith applies the selector to a record with the given timestamp, and also returns the steps that it took. The record is one
// of batchRecords, which have equal parts of MaxBatchSteps. A nil Selector matches every record.
func (s *Selector) EvaluateWith(r *batch.Record, d Decoded, timestampMs int64, batchRecords int) (_ Outcome, steps int) {
	if s == nil {
		return Match, 0
	}
	limit := min(MaxSteps, MaxBatchSteps/max(batchRecords, 1))
	if s.UsesKey() {
		limit += stepsPerJSONByte * len(d.Key)
	}
	if s.UsesValue() {
		limit += stepsPerJSONByte * len(d.Value)
	}
	switch result, steps := s.evaluate(r, d, timestampMs, limit); {
	case steps > limit || result == isUndecided:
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
	documents   *documents // nil if the selector names no field
	timestampMs int64
	stepsLeft   int // negative: the evaluation is being abandoned, and its result is not valid
	lenient     bool
	failedReads int // how often something has been taken for NULL only because it is unreadable
}

// failRead notes that a value exists, but that the selector cannot represent it.
func (f *fields) failRead() {
	if !f.lenient {
		f.failedReads++
	}
}

// spend counts n steps, and reports whether they were left.
func (f *fields) spend(n int) bool {
	if f.stepsLeft >= 0 {
		f.stepsLeft -= n
	}
	return f.stepsLeft >= 0
}

func (s *Selector) evaluate(r *batch.Record, d Decoded, timestampMs int64, limit int) (_ truth, steps int) {
	var f fields
	f.key, f.timestampMs, f.stepsLeft, f.lenient = r.Key, timestampMs, limit, d.Lenient
	if len(s.headers) > 0 {
		r.HeaderValues(s.headers, f.headers[:])
	}
	if len(s.paths) > 0 {
		f.documents = &documents{Decoded: d, ofKey: s.ofKey, ofValue: s.ofValue, scanner: jsonScanner{paths: s.paths}}
		defer f.documents.scanner.release()
	}
	result := s.root.truth(&f)
	// In three-valued logic, TRUE and FALSE hold whatever takes the place of a NULL.
	if result == isUnknown && f.failedReads > 0 && !s.root.hasUnknownTerm(&f) {
		result = isUndecided
	}
	return result, limit - f.stepsLeft
}

// documents are the key and the value as JSON. Each is scanned when the first of its fields is needed.
type documents struct {
	Decoded
	ofKey, ofValue pathSet // the paths that have not been looked for
	unreadable     pathSet // the paths in a malformed document
	scanner        jsonScanner
	texts          [MaxFields][]byte
}

// field returns the text of a field, or nil.
func (f *fields) field(path int) []byte {
	d := f.documents
	var wanted pathSet
	switch {
	case d.ofKey>>path&1 != 0:
		d.scanner.Text, wanted, d.ofKey = d.Key, d.ofKey, 0
	case d.ofValue>>path&1 != 0:
		d.scanner.Text, wanted, d.ofValue = d.Value, d.ofValue, 0
	}
	if wanted != 0 && len(d.scanner.Text) > 0 && f.spend(len(d.scanner.Text)/scannedBytesPerStep) {
		found, ok := d.scanner.scan(wanted)
		if !ok {
			d.unreadable |= wanted
		}
		for ; found != 0; found &= found - 1 {
			d.texts[found.first()] = d.scanner.text(found.first())
		}
	}
	if d.unreadable>>path&1 != 0 {
		f.failRead()
	}
	return d.texts[path]
}
