package schemas

import (
	"regexp"
	"strings"

	"millrace/broker/feature/schema"
	"millrace/tools/client/registry"
)

// The bounds of a schema on a page.
const (
	maxPrettyBytes   = 4 * schema.MaxBytes
	maxShownLines    = 5000
	maxColouredBytes = 64 << 10 // the rest has no colours
)

// source is the lines of a schema, or of a comparison.
type source struct {
	Lines   []line
	Omitted int // the lines that follow
}

type line struct {
	Old, New int    // the numbers in the two versions; 0 if it is not in that one
	Text     string // without the line break
	Skipped  int    // if not 0, this stands for so many unchanged lines
	Pieces   []piece
}

// piece is text with a CSS class.
type piece struct{ Class, Text string }

func linesOf(d schema.Definition) []string {
	return strings.Split(strings.TrimSuffix(registry.Pretty(d, maxPrettyBytes), "\n"), "\n")
}

func sourceOf(d schema.Definition) (s source) {
	for i, text := range linesOf(d) {
		s.add(line{Old: i + 1, New: i + 1, Text: text})
	}
	s.colour(d.Language())
	return s
}

func (s *source) add(l line) {
	if len(s.Lines) == maxShownLines {
		s.Omitted++
		return
	}
	s.Lines = append(s.Lines, l)
}

// The groups of these patterns have the tokenClasses.
var (
	jsonTokens     = regexp.MustCompile(`("(?:[^"\\]|\\.)*":)|("(?:[^"\\]|\\.)*")|([-+.\w]+)`)
	protobufTokens = regexp.MustCompile(
		`\b(syntax|package|import|option|message|enum|oneof|map|optional|repeated|required|reserved)\b|("(?:[^"\\]|\\.)*")|\b(\d+|true|false)\b|(//.*)`)
	tokenClasses = []string{"json-name", "json-string", "json-literal", "muted"}
)

func (s *source) colour(language schema.Type) {
	tokens, left := jsonTokens, maxColouredBytes
	if language == schema.Protobuf {
		tokens = protobufTokens
	}
	for i := range s.Lines {
		l, end := &s.Lines[i], 0
		if left -= len(l.Text); left >= 0 {
			for _, match := range tokens.FindAllStringSubmatchIndex(l.Text, -1) {
				group := 0
				for match[2+2*group] < 0 {
					group++
				}
				l.Pieces = append(l.Pieces, piece{"", l.Text[end:match[0]]}, piece{tokenClasses[group], l.Text[match[0]:match[1]]})
				end = match[1]
			}
		}
		l.Pieces = append(l.Pieces, piece{"", l.Text[end:]})
	}
}
