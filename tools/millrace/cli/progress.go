package cli

import (
	"fmt"
	"io"
	"strings"
	"time"

	"millrace/tools/client/display"
)

const (
	redrawInterval = 200 * time.Millisecond
	barColumns     = 24
	eraseLine      = "\r\x1b[K"
)

// progress is a progress bar on standard error. It prints nothing unless that is a terminal, and nothing for work that
// ends quickly. One goroutine at a time may use it.
type progress struct {
	w       io.Writer
	width   int // 0 if w is not a terminal
	label   string
	started time.Time
	drawn   time.Time
}

// progress starts a progress bar. The caller must call clear before it prints anything else.
func (s *session) progress(label string) *progress {
	now := time.Now()
	return &progress{w: s.errOut, width: terminalWidth(s.errOut), label: label, started: now, drawn: now}
}

// update shows that done of total units are finished, followed by detail. A total of 0 means that it is unknown.
func (p *progress) update(done, total int64, detail string) {
	if p.width == 0 || time.Since(p.drawn) < redrawInterval {
		return
	}
	p.drawn = time.Now()
	line := display.Line(progressLine(p.label, done, total, detail, time.Since(p.started)))
	io.WriteString(p.w, eraseLine+line[:min(len(line), p.width-1)])
}

// clear removes the bar. A later update draws it again.
func (p *progress) clear() {
	if p.drawn != p.started {
		io.WriteString(p.w, eraseLine)
	}
}

func progressLine(label string, done, total int64, detail string, elapsed time.Duration) string {
	if total <= 0 {
		return label + "  " + detail
	}
	fraction := min(max(float64(done)/float64(total), 0), 1)
	bar := strings.Repeat("=", int(fraction*barColumns))
	line := fmt.Sprintf("%s [%-*s] %3d%%  %s", label, barColumns, bar, int(fraction*100), detail)
	if fraction >= 0.01 {
		left := time.Duration(float64(elapsed) * (1 - fraction) / fraction)
		line += fmt.Sprintf("  %s left", left.Round(time.Second))
	}
	return line
}
