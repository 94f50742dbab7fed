package cli

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/client/display"
	"millrace/tools/millrace/platform"
)

// show prints a verb's result: value if --json is given, and otherwise whatever text prints.
func (s *session) show(value any, text func()) error {
	if !s.json {
		text()
		return nil
	}
	var encoded bytes.Buffer
	e := json.NewEncoder(&encoded)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	if err := e.Encode(value); err != nil {
		return err
	}
	output := encoded.Bytes()
	if isTerminal(s.out) {
		output = display.VisibleJSON(output)
	}
	_, err := s.out.Write(output)
	return err
}

// showLine is show for a result whose text is one line.
func (s *session) showLine(value any, format string, args ...any) error {
	return s.show(value, func() { s.printf(format, args...) })
}

// showChecked is show for the result of a check. Unless the check has passed, the exit status is 1.
func (s *session) showChecked(value any, passed bool, text func()) error {
	if err := s.show(value, text); err != nil || passed {
		return err
	}
	return ExitStatus(1)
}

// forOutput returns format, which appends a record's text. For a terminal, it escapes that text.
func (s *session) forOutput(format func([]byte, *kgo.Record) []byte, isJSON bool) func([]byte, *kgo.Record) []byte {
	switch {
	case !isTerminal(s.out):
		return format
	case isJSON:
		return func(b []byte, r *kgo.Record) []byte { return append(b, display.VisibleJSON(format(nil, r))...) }
	}
	return func(b []byte, r *kgo.Record) []byte { return append(b, display.Visible(string(format(nil, r)))...) }
}

// PrintError prints the error of a command as one line.
func PrintError(w io.Writer, err error) {
	display.Fprintf(w, "millrace: %s\n", strings.ReplaceAll(err.Error(), "\n", "; "))
}

// textOut returns where the text of a result goes. With --json, standard output has only JSON.
func (s *session) textOut() io.Writer {
	if s.json {
		return io.Discard
	}
	return s.out
}

// printf prints a line of the result. It escapes the arguments, including their line feeds.
func (s *session) printf(format string, args ...any) {
	display.Fprintf(s.textOut(), format+"\n", args...)
}

// printLines prints a result that has several lines of its own.
func (s *session) printLines(text string) { s.printEach("%s", strings.Split(text, "\n")) }

// printExactly prints a result that is meant for a file, and escapes it only for a terminal.
func (s *session) printExactly(text string) {
	if isTerminal(s.out) {
		text = display.Visible(text)
	}
	io.WriteString(s.out, text)
}

// printFile prints text whose format has escaped all that a terminal would act on. It fails if not all is written, as on a full disk.
func (s *session) printFile(text []byte) error {
	_, err := s.out.Write(text)
	return err
}

// eraseScreen clears the terminal that gets the result.
func (s *session) eraseScreen() { fmt.Fprint(s.out, "\x1b[H\x1b[2J") }

// notef prints a line that is not part of the result.
func (s *session) notef(format string, args ...any) { display.Fprintf(s.errOut, format+"\n", args...) }

// printEach calls printf for each text.
func (s *session) printEach(format string, texts []string) {
	for _, text := range texts {
		s.printf(format, text)
	}
}

// noteEach calls notef for each text.
func (s *session) noteEach(format string, texts []string) {
	s.onStandardError().printEach(format, texts)
}

// table aligns rows in columns. Nothing is printed before flush.
type table struct{ w *tabwriter.Writer }

// table starts a table. Headings are in capitals and have no spaces, so that awk can split every line.
func (s *session) table(headings ...any) table {
	t := table{tabwriter.NewWriter(s.textOut(), 0, 0, 2, ' ', 0)}
	if len(headings) > 0 {
		t.row(headings...)
	}
	return t
}

// tableOf is a loop over items, whose body adds their rows to a table. The table is printed when the loop ends.
func tableOf[T any](s *session, items []T, headings ...any) iter.Seq2[table, T] {
	return func(yield func(table, T) bool) {
		t := s.table(headings...)
		defer t.flush()
		for _, item := range items {
			if !yield(t, item) {
				return
			}
		}
	}
}

// sectionOf is tableOf after an empty line. Without items, it prints nothing.
func sectionOf[T any](s *session, items []T, headings ...any) iter.Seq2[table, T] {
	if len(items) == 0 {
		return tableOf(s, items)
	}
	s.printf("")
	return tableOf(s, items, headings...)
}

// maxColumnWidth keeps one long name from widening all rows. It is more than the length of any topic name.
const maxColumnWidth = 300

// row adds a row, and escapes its cells. A list of IDs is printed with commas, and an empty cell as a dash.
func (t table) row(cells ...any) {
	texts := make([]string, len(cells))
	for i, cell := range cells {
		if ids, ok := cell.([]int32); ok {
			cell = joinIDs(ids)
		}
		texts[i] = cmp.Or(display.Line(fmt.Sprint(cell)), "-")
		if i < len(cells)-1 && utf8.RuneCountInString(texts[i]) > maxColumnWidth {
			texts[i] = fmt.Sprintf("%.*s...", maxColumnWidth, texts[i])
		}
	}
	io.WriteString(t.w, strings.Join(texts, "\t")+"\n")
}

func (t table) flush() { t.w.Flush() }

func joinIDs(ids []int32) string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(ids), "[]"), " ", ",")
}

// maxCellNames is the number of names that a cell of a table lists.
const maxCellNames = 5

// joinFirst returns a cell with the first names, and the number of the others.
func joinFirst(names []string) string {
	if len(names) <= maxCellNames {
		return strings.Join(names, ",")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:maxCellNames], ","), len(names)-maxCellNames)
}

// convert returns f of each item, as a list that is never null in JSON.
func convert[T, R any](items []T, f func(T) R) []R {
	converted := make([]R, len(items))
	for i, item := range items {
		converted[i] = f(item)
	}
	return converted
}

// sortedIDs returns a sorted copy.
func sortedIDs(ids []int32) []int32 {
	return slices.Sorted(slices.Values(ids))
}

type optional = display.Optional

const none = display.None

func plural[N int | int16 | int32 | int64](n N, noun string) string { return display.Plural(n, noun) }

// tense returns "Deleted", or "Would delete" in a dry run.
func (s *session) tense(past, infinitive string) string {
	if s.dryRun {
		return "Would " + infinitive
	}
	return past
}

// terminalWidth returns the columns of a terminal, or 0 if stream is not one.
func terminalWidth(stream any) int {
	f, ok := stream.(*os.File)
	if !ok {
		return 0
	}
	return platform.TerminalWidth(f)
}

func isTerminal(stream any) bool { return terminalWidth(stream) > 0 }

func isPipe(stream any) bool {
	f, ok := stream.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeNamedPipe != 0
}
