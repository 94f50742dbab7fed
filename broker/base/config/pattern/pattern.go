package pattern

import (
	"errors"
	"fmt"
	"regexp/syntax"
	"slices"
	"strings"
	"unicode/utf8"
)

// The limits of a pattern.
const (
	MaxBytes        = 8 << 10
	MaxInstructions = 10_000
	// The parser copies a table for each \p, and visits every character of a range whose case is ignored.
	maxUnicodeClasses = 16
	maxFoldedRanges   = 2
	// maxNameSteps bounds Pattern.Match.
	maxNameSteps = 100_000
)

// LimitError says which limit a valid pattern exceeds.
type LimitError string

func (e LimitError) Error() string { return string(e) }

func limitError(format string, limit int) error { return LimitError(fmt.Sprintf(format, limit)) }

var errTooManyInstructions = limitError("the pattern compiles to more than %d instructions", MaxInstructions)

// Pattern is a compiled regular expression.
type Pattern struct{ prog *syntax.Prog }

// Check returns the error of Compile, without the cost of compiling.
func Check(text string) error {
	_, err := parse(text)
	return err
}

// Compile compiles text. The error is a LimitError or describes a syntax error. It does not quote the text.
func Compile(text string) (*Pattern, error) {
	re, err := parse(text)
	if err != nil {
		return nil, err
	}
	return compile(re)
}

func compile(re *syntax.Regexp) (*Pattern, error) {
	if instructions(re) > MaxInstructions {
		return nil, errTooManyInstructions
	}
	prog, err := syntax.Compile(re.Simplify())
	if err != nil {
		return nil, err
	}
	return &Pattern{prog}, nil
}

// Match reports whether p matches all of name. A name that takes too many steps does not match.
func (p *Pattern) Match(name string) bool { return newMachine(p.prog, maxNameSteps).match(name) }

func parse(text string) (*syntax.Regexp, error) {
	switch {
	case len(text) > MaxBytes:
		return nil, limitError("the pattern is longer than %d bytes", MaxBytes)
	case unicodeClasses(text) > maxUnicodeClasses:
		return nil, limitError("the pattern has more than %d Unicode classes", maxUnicodeClasses)
	case mayIgnoreCase(text) && wideRanges(text) > maxFoldedRanges:
		return nil, limitError("the pattern ignores case and has more than %d ranges beyond ASCII", maxFoldedRanges)
	}
	re, err := syntax.Parse(text, syntax.Perl)
	if bad, ok := errors.AsType[*syntax.Error](err); ok {
		return nil, errors.New(bad.Code.String())
	}
	if err != nil {
		return nil, err
	}
	if instructions(re) > MaxInstructions {
		return nil, errTooManyInstructions
	}
	return re, nil
}

// mayIgnoreCase reports whether text has something that looks like the flag i.
func mayIgnoreCase(text string) bool {
	return slices.ContainsFunc(strings.Split(text, "(?")[1:], func(rest string) bool {
		return strings.HasPrefix(strings.TrimLeft(rest, "msU-"), "i")
	})
}

// wideRanges counts what looks like a range that ends beyond ASCII. Octal and two-digit escapes reach only a few hundred
// characters further.
func wideRanges(text string) (n int) {
	for _, end := range strings.Split(text, "-")[1:] {
		if strings.HasPrefix(end, `\x{`) || end != "" && end[0] >= utf8.RuneSelf {
			n++
		}
	}
	return n
}

// instructions returns an upper bound of the size of re's program, or any number above MaxInstructions.
func instructions(re *syntax.Regexp) int {
	n := 0
	for _, sub := range re.Sub {
		n += instructions(sub)
	}
	switch re.Op {
	case syntax.OpLiteral:
		n = len(re.Rune)
	case syntax.OpConcat:
	case syntax.OpAlternate:
		n += len(re.Sub)
	case syntax.OpRepeat:
		n = (n+1)*max(re.Min, re.Max, 1) + 1
	case syntax.OpCapture, syntax.OpStar:
		n += 2
	default:
		n++
	}
	return min(max(n, 1), MaxInstructions+1)
}
