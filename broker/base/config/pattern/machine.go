package pattern

import (
	"regexp/syntax"
	"unicode/utf8"
)

// machine runs a program as a nondeterministic automaton, and counts each instruction that it visits as a step.
type machine struct {
	prog      *syntax.Prog
	stepsLeft int // negative: the last result is not valid

	position int   // counts the positions in all names so far
	visited  []int // by instruction: the position of its last visit
	// next holds the instructions that read a character or accept.
	next  []uint32
	stack []uint32
}

func newMachine(prog *syntax.Prog, steps int) *machine {
	return &machine{prog: prog, stepsLeft: steps, visited: make([]int, len(prog.Inst))}
}

// match reports whether the program accepts all of name. It returns false once the steps are used up.
func (m *machine) match(name string) bool {
	r, size := firstRune(name)
	m.stack = append(m.stack[:0], uint32(m.prog.Start))
	m.follow(-1, r)
	for size > 0 && len(m.next) > 0 && m.stepsLeft >= 0 {
		for _, pc := range m.next {
			if inst := &m.prog.Inst[pc]; inst.Op != syntax.InstMatch && inst.MatchRune(r) {
				m.stack = append(m.stack, inst.Out)
			}
		}
		before := r
		name = name[size:]
		r, size = firstRune(name)
		m.follow(before, r)
	}
	for _, pc := range m.next {
		if m.prog.Inst[pc].Op == syntax.InstMatch {
			return m.stepsLeft >= 0
		}
	}
	return false
}

// follow empties the stack, and sets next to the instructions that it leads to between two characters.
func (m *machine) follow(before, after rune) {
	m.position++
	m.next = m.next[:0]
	for len(m.stack) > 0 {
		pc := m.stack[len(m.stack)-1]
		m.stack = m.stack[:len(m.stack)-1]
		if m.visited[pc] == m.position {
			continue
		}
		m.visited[pc] = m.position
		m.stepsLeft--
		switch inst := &m.prog.Inst[pc]; inst.Op {
		case syntax.InstFail:
		case syntax.InstAlt, syntax.InstAltMatch:
			m.stack = append(m.stack, inst.Out, inst.Arg)
		case syntax.InstNop, syntax.InstCapture:
			m.stack = append(m.stack, inst.Out)
		case syntax.InstEmptyWidth:
			if syntax.EmptyOp(inst.Arg)&^syntax.EmptyOpContext(before, after) == 0 {
				m.stack = append(m.stack, inst.Out)
			}
		default:
			m.next = append(m.next, pc)
		}
	}
}

// firstRune returns -1 and 0 at the end of a name.
func firstRune(s string) (r rune, size int) {
	if s == "" {
		return -1, 0
	}
	return utf8.DecodeRuneInString(s)
}
