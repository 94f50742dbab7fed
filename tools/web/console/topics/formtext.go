package topics

import (
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/client/display"
)

// withLineFeeds undoes what a browser does to a text area, which is to send every line break as CR LF.
func withLineFeeds(text string) string { return strings.ReplaceAll(text, "\r\n", "\n") }

// escape returns any bytes as text that a text area keeps. It has Go's escapes, except that line feeds and quotes stay.
func escape(data string) string {
	all := strings.Split(data, "\n")
	for i, text := range all {
		quoted := strconv.Quote(text)
		all[i] = strings.ReplaceAll(quoted[1:len(quoted)-1], `\"`, `"`)
	}
	return strings.Join(all, "\n")
}

// formatHeaders returns a line for each header. One that NAME=VALUE cannot express is written as "NAME"="VALUE" or "NAME"=null.
func formatHeaders(headers []kgo.RecordHeader) string {
	var all []string
	for _, h := range headers {
		switch plain := h.Key + "=" + string(h.Value); {
		case h.Value == nil:
			all = append(all, strconv.Quote(h.Key)+"=null")
		case strings.ContainsAny(h.Key, `="`) || display.Line(plain) != plain || strings.TrimSpace(plain) != plain:
			all = append(all, strconv.Quote(h.Key)+"="+strconv.Quote(string(h.Value)))
		default:
			all = append(all, plain)
		}
	}
	return strings.Join(all, "\n")
}

// parseHeader reads a line of formatHeaders.
func parseHeader(text string) (h kgo.RecordHeader, ok bool) {
	if text[0] != '"' {
		name, value, ok := strings.Cut(text, "=")
		return kgo.RecordHeader{Key: name, Value: []byte(value)}, ok
	}
	quoted, err := strconv.QuotedPrefix(text)
	rest, ok := strings.CutPrefix(text[len(quoted):], "=")
	if err != nil || !ok {
		return h, false
	}
	h.Key, _ = strconv.Unquote(quoted) // QuotedPrefix has checked it
	if rest == "null" {
		return h, true
	}
	value, err := strconv.Unquote(rest)
	h.Value = []byte(value)
	return h, err == nil
}
