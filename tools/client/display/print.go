package display

import (
	"fmt"
	"io"
)

// Fprintf is fmt.Fprintf for a terminal. It passes each formatted argument through Line, so only the format can add a
// column or a row. All text from a cluster or from its files is printed with Fprintf or Line.
func Fprintf(w io.Writer, format string, args ...any) {
	escaped := make([]any, len(args))
	for i, arg := range args {
		switch arg.(type) {
		case int, int16, int32, int64: // may be a width
			escaped[i] = arg
		default:
			escaped[i] = lineFormatter{arg}
		}
	}
	fmt.Fprintf(w, format, escaped...)
}

type lineFormatter struct{ value any }

func (l lineFormatter) Format(f fmt.State, verb rune) {
	_, _ = io.WriteString(f, Line(fmt.Sprintf(fmt.FormatString(f, verb), l.value))) // it writes to a buffer
}
