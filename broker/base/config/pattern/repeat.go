package pattern

import (
	"fmt"
	"regexp/syntax"
	"strconv"
	"strings"
)

// CompileLongRepeats is Compile without RE2's limit of 1,000 on counted repeats. MaxInstructions still holds.
//
// The parser gets each repeat as {0,1} with an empty named group after it, and the counts are then set in its result. Splitting a
// repeat into several would be simpler, but matching would take quadratic time.
func CompileLongRepeats(text string) (*Pattern, error) {
	p, refusal := Compile(text)
	if refusal == nil || refusal.Error() != syntax.ErrInvalidRepeatSize.String() {
		return p, refusal
	}
	marked, counts := markRepeats(text)
	re, err := parse(marked)
	if err != nil {
		return nil, err
	}
	restoreRepeats(re, counts)
	if len(counts) > 0 {
		return nil, refusal
	}
	return compile(re)
}

// ParseCounts parses what is between the braces of a counted repeat. most is -1 if there is no upper bound.
func ParseCounts(text string) (least, most int, ok bool) {
	low, high, isRange := strings.Cut(text, ",")
	if !isRange {
		high = low
	}
	from, err := strconv.ParseUint(low, 10, 31)
	if err != nil || high == "" {
		return int(from), -1, err == nil
	}
	to, err := strconv.ParseUint(high, 10, 31)
	return int(from), int(to), err == nil && from <= to
}

// markRepeats also returns the counts, by the name of their group.
func markRepeats(text string) (string, map[string][2]int) {
	var out []byte
	counts, inClass := map[string][2]int{}, false
	for text != "" {
		size := 1
		switch c := text[0]; {
		case strings.HasPrefix(text, `\x{`):
			size = 3
		case c == '\\':
			size = min(2, len(text))
		case inClass || c == '[':
			inClass = c != ']'
		case c == '{':
			inner, rest, closed := strings.Cut(text[1:], "}")
			if least, most, ok := ParseCounts(inner); ok && closed {
				name := fmt.Sprint("_repeat", len(counts))
				counts[name] = [2]int{least, most}
				out, text = fmt.Appendf(out, "{0,1}(?P<%s>)", name), strings.TrimPrefix(rest, "?") // laziness does not change what matches
				continue
			}
		}
		out, text = append(out, text[:size]...), text[size:]
	}
	return string(out), counts
}

// restoreRepeats deletes the counts that it has set.
func restoreRepeats(re *syntax.Regexp, counts map[string][2]int) {
	for i, sub := range re.Sub {
		restoreRepeats(sub, counts)
		if c, ok := counts[sub.Name]; ok && re.Op == syntax.OpConcat && i > 0 && re.Sub[i-1].Op == syntax.OpRepeat {
			re.Sub[i-1].Min, re.Sub[i-1].Max = c[0], c[1]
			delete(counts, sub.Name)
			re.Sub[i] = &syntax.Regexp{Op: syntax.OpEmptyMatch}
		}
	}
}
