package pattern

import (
	"regexp/syntax"
	"strings"
	"unsafe"
)

// Finder looks for patterns anywhere in texts, and reuses its memory. The zero value is ready. It belongs to one goroutine.
type Finder struct{ machine machine }

// Find reports whether p matches a part of text, and how many steps that took. The result is not valid if it took more than maxSteps.
func (f *Finder) Find(p *Pattern, text string, maxSteps int) (found bool, steps int) {
	m := &f.machine
	m.prog, m.stepsLeft = p.prog, maxSteps
	if missing := len(p.prog.Inst) - len(m.visited); missing > 0 {
		m.visited = append(m.visited, make([]int, missing)...)
	}
	found = m.find(text)
	m.prog = nil
	return found, maxSteps - m.stepsLeft
}

// find starts the program at every position of text, until it accepts or the steps are used up.
func (m *machine) find(text string) bool {
	m.stack = m.stack[:0]
	for before := rune(-1); m.stepsLeft >= 0; {
		r, size := firstRune(text)
		m.stack = append(m.stack, uint32(m.prog.Start))
		m.follow(before, r)
		for _, pc := range m.next {
			switch inst := &m.prog.Inst[pc]; {
			case inst.Op == syntax.InstMatch:
				return true
			case size > 0 && inst.MatchRune(r):
				m.stack = append(m.stack, inst.Out)
			}
		}
		if size == 0 {
			break
		}
		before, text = r, text[size:]
	}
	return false
}

// ParseSteps estimates the steps that parsing text takes, for a caller that compiles many patterns of one client.
func ParseSteps(text string) int {
	steps := 200 + 50*len(text) + 10_000*min(unicodeClasses(text), maxUnicodeClasses)
	if mayIgnoreCase(text) {
		steps += 100*len(text) + 50_000*min(unicodeClasses(text), maxUnicodeClasses) + 1_000_000*min(wideRanges(text), maxFoldedRanges)
	}
	return steps
}

func unicodeClasses(text string) int { return strings.Count(text, `\p`) + strings.Count(text, `\P`) }

// MemoryBytes estimates the memory that p holds.
func (p *Pattern) MemoryBytes() int {
	size := cap(p.prog.Inst) * int(unsafe.Sizeof(syntax.Inst{}))
	counted := map[*rune]bool{} // the instructions of a repetition share their class
	for _, inst := range p.prog.Inst {
		if len(inst.Rune) > 2 && !counted[&inst.Rune[0]] {
			counted[&inst.Rune[0]] = true
			size += 4 * cap(inst.Rune)
		}
	}
	return size
}
