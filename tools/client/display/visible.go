package display

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// Visible replaces with an escape sequence each byte that is not UTF-8, and each character that could hide or reorder text,
// such as a control character or a bidirectional override. Tabs and line feeds stay.
func Visible(text string) string {
	var b strings.Builder
	for len(text) > 0 {
		r, n := utf8.DecodeRuneInString(text)
		switch {
		case r == '\t' || r == '\n' || unicode.IsGraphic(r) && (r != utf8.RuneError || n > 1):
			b.WriteString(text[:n])
		case n == 1:
			fmt.Fprintf(&b, `\x%02x`, text[0])
		default:
			fmt.Fprintf(&b, `\u{%x}`, r)
		}
		text = text[n:]
	}
	return b.String()
}

// Line is like Visible, but also escapes tabs and line feeds, so that text cannot add a column or a row.
func Line(text string) string { return lineBreaks.Replace(Visible(text)) }

var lineBreaks = strings.NewReplacer("\n", `\n`, "\t", `\t`)

// VisibleJSON rewrites the characters that Visible would escape as JSON escapes. Valid JSON keeps its meaning.
func VisibleJSON(text []byte) []byte {
	out := make([]byte, 0, len(text))
	for _, r := range string(text) {
		if r == '\t' || r == '\n' || unicode.IsGraphic(r) {
			out = utf8.AppendRune(out, r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			out = fmt.Appendf(out, `\u%04x`, unit)
		}
	}
	return out
}

// Unescape returns the bytes of a text in which \t, \x00 and Go's other escapes stand for bytes. The empty text does not give nil.
func Unescape(text string) ([]byte, error) {
	data := []byte{}
	for {
		at := strings.IndexByte(text, '\\')
		if at < 0 {
			return append(data, text...), nil
		}
		data = append(data, text[:at]...)
		r, multibyte, rest, err := strconv.UnquoteChar(text[at:], 0)
		switch {
		case err != nil:
			return nil, fmt.Errorf(`the escape at “%.6s” is unknown; write a backslash as \\`, text[at:])
		case multibyte:
			data = utf8.AppendRune(data, r)
		default:
			data = append(data, byte(r))
		}
		text = rest
	}
}
