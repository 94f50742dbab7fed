package jsonschema

import (
	"cmp"
	"fmt"
	"sync"
	"unsafe"

	"millrace/broker/feature/schema"
)

// maxPooledBytes bounds the record whose workspace is used again.
const maxPooledBytes = 64 << 10

// workspace is the memory for reading one record.
type workspace struct {
	scanner   scanner
	validator validator
}

var workspaces = sync.Pool{New: func() any { return new(workspace) }}

func newWorkspace() *workspace { return workspaces.Get().(*workspace) }

func (w *workspace) release() {
	if len(w.scanner.text) <= maxPooledBytes {
		w.scanner.text, w.scanner.in.Text, w.validator.failure = "", nil, failure{}
		workspaces.Put(w)
	}
}

// allocateFor gives the scanner all the memory that it can need for text, or reports false if that exceeds the limit. Two bytes of text
// can become a token of twenty, and arrays that grow would take several times that.
func (w *workspace) allocateFor(text []byte) bool {
	tokens, keys, unescaped := 1, 0, 0
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case ':':
			tokens, keys = tokens+1, keys+1
		case ',', '[', '{':
			tokens++
		case '"':
			start, escaped := i, false
			for i++; i < len(text) && text[i] != '"'; i++ {
				if text[i] == '\\' {
					i, escaped = i+1, true
				}
			}
			if escaped {
				unescaped += i - start
			}
		}
	}
	if !w.validator.reserve(tokens*int(unsafe.Sizeof(token{})) + 4*keys + unescaped) {
		return false
	}
	w.scanner.document = document{tokens: make([]token, 0, tokens), keys: make([]int32, 0, keys), unescaped: make([]byte, 0, unescaped)}
	return true
}

// memory counts the bytes that the work on a record holds.
type memory struct {
	held, limit int // a limit of 0 is none
	exceeded    bool
}

// reserve reports whether n more bytes may be allocated. If not, it uses up the budget, which ends the run.
func (v *validator) reserve(n int) bool {
	if v.memory.held += n; v.memory.limit != 0 && v.memory.held > v.memory.limit {
		v.memory.exceeded, v.budget.Steps = true, -1
	}
	return !v.memory.exceeded
}

func (v *validator) free(n int) { v.memory.held -= n }

// read scans a record and validates it. If root is nil, it checks only the syntax.
func (w *workspace) read(text []byte, root *node, b *schema.Budget) error {
	s, v := &w.scanner, &w.validator
	v.budget, v.memory = *b, memory{limit: cmp.Or(b.MemoryBytes, b.Steps, 1)}
	defer func() { *b = v.budget }()
	if root != nil && len(text) > maxPooledBytes && !w.allocateFor(text) {
		return schema.ErrTooLarge
	}
	scanned := s.scan(view(text), root == nil, &v.budget)
	valid := scanned && (root == nil || v.run(root, s.root()))
	switch {
	case v.memory.exceeded:
		return schema.ErrTooLarge
	case v.budget.Steps < 0:
		return schema.ErrTooCostly
	case valid:
		return nil
	case scanned:
		return &schema.DataError{Field: v.failure.field(), Message: v.failure.message(), Rule: v.failure.rule()}
	}
	offset, problem := s.problem()
	if s.culprit > 0 {
		return &schema.DataError{Field: value{&s.document, s.culprit}.field(), Message: problem}
	}
	return &schema.DataError{Message: fmt.Sprintf("invalid JSON at byte %d: %s", offset, problem)}
}

// appendChecked appends a record without white space, if read accepts it.
func appendChecked(dst, text []byte, root *node, b *schema.Budget) ([]byte, error) {
	w := newWorkspace()
	defer w.release()
	if err := w.read(text, root, b); err != nil {
		return dst, err
	}
	return w.scanner.appendCompact(dst), nil
}
