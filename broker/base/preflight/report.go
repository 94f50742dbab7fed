package preflight

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
)

type section int

const (
	works section = iota
	noEffect
	warnings
	mustChange
)

var titles = [...]string{works: "Works", noEffect: "Has no effect", warnings: "Warnings", mustChange: "Must change"}

// Report holds the findings of a check, each once. The zero value is empty. It is safe for concurrent use.
type Report struct {
	// IsConsequence, if not nil, selects errors that are left out because an earlier problem causes them.
	IsConsequence func(error) bool

	mu    sync.Mutex
	lines [len(titles)][]string // guarded by mu
}

func (r *Report) add(s section, line string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Contains(r.lines[s], line) {
		r.lines[s] = append(r.lines[s], line)
	}
}

// Works records something that was checked and is in order.
func (r *Report) Works(format string, args ...any) { r.add(works, fmt.Sprintf(format, args...)) }

// MustChange records each of the errors that err joins, and reports whether err is not nil.
func (r *Report) MustChange(err error) bool {
	for _, e := range Split(err) {
		if r.IsConsequence == nil || !r.IsConsequence(e) {
			r.add(mustChange, e.Error())
		}
	}
	return err != nil
}

// Split returns the errors that err joins, at any depth, or else err itself.
func Split(err error) (errs []error) {
	joined, ok := err.(interface{ Unwrap() []error })
	switch {
	case err == nil:
		return nil
	case !ok || !strings.Contains(err.Error(), "\n") && len(joined.Unwrap()) > 1: // one message that wraps two causes
		return []error{err}
	}
	for _, e := range joined.Unwrap() {
		errs = append(errs, Split(e)...)
	}
	return errs
}

// Print writes the findings and a conclusion, and reports whether nothing must change.
func (r *Report) Print(w io.Writer) (ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for s, lines := range r.lines {
		if len(lines) > 0 {
			fmt.Fprintf(w, "%s:\n  - %s\n\n", titles[s], strings.Join(lines, "\n  - "))
		}
	}
	switch n := len(r.lines[mustChange]); n {
	case 0:
		fmt.Fprintln(w, "Nothing must change.")
		return true
	case 1:
		fmt.Fprintln(w, "1 problem must be solved.")
	default:
		fmt.Fprintf(w, "%d problems must be solved.\n", n)
	}
	return false
}

// Logger returns a logger whose warnings and errors become findings.
func (r *Report) Logger() *slog.Logger { return slog.New(handler{report: r}) }

type handler struct {
	report *Report
	attrs  []slog.Attr
}

func (handler) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelWarn }
func (h handler) WithGroup(string) slog.Handler              { return h }

func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return handler{h.report, slices.Concat(h.attrs, attrs)}
}

func (h handler) Handle(_ context.Context, record slog.Record) error {
	var details []string
	for _, a := range slices.AppendSeq(slices.Clone(h.attrs), record.Attrs) {
		details = append(details, a.Key+": "+a.Value.Resolve().String())
	}
	line, s := record.Message, warnings
	if strings.HasPrefix(line, "ignoring ") || strings.Contains(line, "no effect") {
		s = noEffect
	}
	if len(details) > 0 {
		line += " (" + strings.Join(details, "; ") + ")"
	}
	h.report.add(s, line)
	return nil
}
