package definitions

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"iter"
	"regexp"
	"slices"
	"sort"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"millrace/broker/base/config"
	"millrace/net/textfile"
)

// maxProblems bounds a report.
const maxProblems = 20

// Problems are the mistakes of a file, each in the form FILE:LINE: TEXT.
type Problems []string

func (p Problems) Error() string { return strings.Join(p, "\n") }

type problem struct {
	line int
	text string
}

// report collects the problems of one file.
type report struct {
	name     string
	problems []problem
}

func (r *report) fail(line int, format string, args ...any) {
	if len(r.problems) < maxProblems {
		r.problems = append(r.problems, problem{line, fmt.Sprintf(format, args...)})
	}
}

func (r *report) err() error {
	if len(r.problems) == 0 {
		return nil
	}
	slices.SortStableFunc(r.problems, func(a, b problem) int { return a.line - b.line })
	var all Problems
	for _, p := range r.problems {
		all = append(all, fmt.Sprintf("%s:%d: %s", r.name, max(p.line, 1), p.text))
	}
	return slices.Compact(all)
}

// reader takes values out of YAML nodes. After a mistake it returns a zero value, so that one run finds many mistakes.
type reader struct{ report }

var syntaxError = regexp.MustCompile(`(?s)^yaml: (?:line (\d+): )?(.*)`)

func decodeAll(text []byte) (documents []*yaml.Node, err error) {
	for d := yaml.NewDecoder(bytes.NewReader(text)); len(documents) < 2; {
		var n yaml.Node
		if err := d.Decode(&n); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, err
		}
		documents = append(documents, n.Content[0])
	}
	return documents, nil
}

// document returns the root of the text's only document, or nil.
func (r *reader) document(text []byte) *yaml.Node {
	text = bytes.ReplaceAll(text, []byte("\n"+textfile.ByteOrderMark), []byte("\n")) // the library removes only that of the first line
	documents, err := decodeAll(text)
	switch {
	case err != nil:
		line, message := 0, err.Error()
		if m := syntaxError.FindStringSubmatch(message); m != nil {
			line, _ = strconv.Atoi(m[1])
			message = m[2]
		}
		if line == 0 { // the library has no line for an unknown alias or a wrong encoding
			lines := bytes.SplitAfter(text, []byte("\n"))
			line = 1 + sort.Search(len(lines)-1, func(i int) bool {
				_, early := decodeAll(bytes.Join(lines[:i+1], nil))
				return early != nil && early.Error() == err.Error()
			})
		}
		r.fail(line, "invalid YAML: %s", message)
	case len(documents) == 0 || isNull(documents[0]):
		r.fail(1, "the file is empty")
	case len(documents) > 1:
		r.fail(documents[1].Line, "a second YAML document; remove the line --- before it")
	default:
		r.checkPlain(documents[0])
	}
	if len(r.problems) > 0 {
		return nil
	}
	return documents[0]
}

// checkPlain refuses the features of YAML with which a file means something else than it shows, and decodes binary scalars.
func (r *reader) checkPlain(n *yaml.Node) {
	switch {
	case n.Anchor != "" || n.Kind == yaml.AliasNode || n.Tag == "!!merge":
		r.fail(n.Line, "anchors, aliases and merges are not supported; write the value out, or put it in quotes")
	case n.Tag == "!!binary" && n.Kind == yaml.ScalarNode:
		decoded, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(n.Value), ""))
		n.Value = string(decoded)
		if err != nil {
			r.fail(n.Line, "invalid base64")
		}
	case n.Style&yaml.TaggedStyle != 0 && n.Tag != "!!str":
		r.fail(n.Line, "the tag %.40s is not supported; put a value that begins with ! in quotes", n.Tag)
	}
	for _, child := range n.Content {
		r.checkPlain(child)
	}
}

func isNull(n *yaml.Node) bool { return n == nil || n.Tag == "!!null" }

// text returns a scalar as it is written, or "" if n is nil.
func (r *reader) text(n *yaml.Node) string {
	switch {
	case n == nil:
		return ""
	case n.Kind != yaml.ScalarNode:
		r.fail(n.Line, "expected a single value")
	case isNull(n):
		r.fail(n.Line, "a value is missing; put null, ~ or an empty text in quotes")
	}
	return n.Value
}

// choice returns one of some words, in any case, or "" if n is nil.
func (r *reader) choice(n *yaml.Node, words ...string) string {
	text := r.text(n)
	if i := slices.IndexFunc(words, func(w string) bool { return strings.EqualFold(w, text) }); i >= 0 {
		return words[i]
	}
	if n != nil {
		r.fail(n.Line, "%.80q is not one of %s", text, strings.Join(words, ", "))
	}
	return ""
}

func (r *reader) isTrue(n *yaml.Node) bool { return r.choice(n, "true", "false") == "true" }

// count returns a positive number, or 0 if n is nil.
func (r *reader) count(n *yaml.Node, most int64) int64 {
	number, err := strconv.ParseInt(r.text(n), 10, 64)
	if n != nil && (err != nil || number < 1 || number > most) {
		r.fail(n.Line, "expected a whole number from 1 to %d", most)
		return 0
	}
	return number
}

// items returns the items of a list. A single value is a list of one.
func (r *reader) items(n *yaml.Node) []*yaml.Node {
	switch {
	case isNull(n):
		return nil
	case n.Kind == yaml.ScalarNode:
		return []*yaml.Node{n}
	case n.Kind != yaml.SequenceNode:
		r.fail(n.Line, "expected a list, whose items begin with -")
		return nil
	}
	return n.Content
}

// entries yields the keys and values of a mapping. The keys are distinct, and not empty.
func (r *reader) entries(n *yaml.Node) iter.Seq2[*yaml.Node, *yaml.Node] {
	return func(yield func(key, value *yaml.Node) bool) {
		if isNull(n) {
			return
		}
		if n.Kind != yaml.MappingNode {
			r.fail(n.Line, "expected lines of the form NAME: VALUE")
			return
		}
		seen := map[string]int{}
		for pair := range slices.Chunk(n.Content, 2) {
			switch key := pair[0]; {
			case key.Kind != yaml.ScalarNode || key.Value == "":
				r.fail(key.Line, "expected a name")
			case seen[key.Value] != 0:
				r.fail(key.Line, "%.80q is already in line %d", key.Value, seen[key.Value])
			default:
				seen[key.Value] = key.Line
				if !yield(key, pair[1]) {
					return
				}
			}
		}
	}
}

// fields returns the values of a mapping that may have only the known keys.
func (r *reader) fields(n *yaml.Node, known ...string) map[string]*yaml.Node {
	found := map[string]*yaml.Node{}
	for key, value := range r.entries(n) {
		if slices.Contains(known, key.Value) {
			found[key.Value] = value
		} else if near := config.Nearest(key.Value, slices.Values(known)); near != "" {
			r.fail(key.Line, "unknown key %.80q; did you mean %s?", key.Value, near)
		} else {
			r.fail(key.Line, "unknown key %.80q; use one of %s", key.Value, strings.Join(known, ", "))
		}
	}
	return found
}

var (
	plainWord  = regexp.MustCompile(`^[A-Za-z_][\w.,:=/*-]*$`)
	plainValue = regexp.MustCompile(`^(0|-?[1-9]\d{0,14}(ms|[smhd]|[KMGT]?i?B)?|true|false)$`)
	notAString = regexp.MustCompile(`(?i)^(y|n|yes|no|on|off|true|false|null|_.*\d)$`) // in YAML 1.1
	plainLines = regexp.MustCompile(`^[!-~][ -~\n]*\n[ -~\n]*$`)
)

// textNode returns a scalar that every YAML library reads as this string.
func textNode(text string) *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text, Style: yaml.DoubleQuotedStyle}
	switch {
	case !utf8.ValidString(text):
		n.Tag, n.Value = "!!binary", base64.StdEncoding.EncodeToString([]byte(text))
	case plainWord.MatchString(text) && !notAString.MatchString(text):
		n.Style = 0
	case plainLines.MatchString(text):
		n.Style = yaml.LiteralStyle
	case strings.Contains(text, `"`) && !strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' }):
		n.Style = yaml.SingleQuotedStyle
	}
	return n
}

// valueNode is textNode without the quotes around a Boolean or an exact number.
func valueNode(text string) *yaml.Node {
	if plainValue.MatchString(text) {
		return &yaml.Node{Kind: yaml.ScalarNode, Value: text}
	}
	return textNode(text)
}

// mapping is a YAML mapping that is being written.
type mapping struct{ *yaml.Node }

func newMapping() mapping { return mapping{&yaml.Node{Kind: yaml.MappingNode}} }

func (m mapping) add(key string, value *yaml.Node) {
	m.Content = append(m.Content, textNode(key), value)
}

// addAny leaves out a value without content.
func (m mapping) addAny(key string, value *yaml.Node) {
	if cmp.Or(len(value.Content), len(value.Value)) > 0 {
		m.add(key, value)
	}
}

func listNode(texts []string) *yaml.Node {
	n := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
	for _, text := range texts {
		n.Content = append(n.Content, textNode(text))
	}
	return n
}
