package top

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/charmbracelet/x/ansi"

	"millrace/tools/client/display"
)

// The styles use the terminal's own 16 colors, so they suit light and dark backgrounds.
var (
	bold     = ansi.Style{}.Bold()
	faint    = ansi.Style{}.Faint()
	selected = ansi.Style{}.Bold().Reverse(true)
	accent   = ansi.Style{}.ForegroundColor(ansi.Cyan)
	good     = ansi.Style{}.Bold().ForegroundColor(ansi.Green)
	warning  = ansi.Style{}.ForegroundColor(ansi.Yellow)
	bad      = ansi.Style{}.Bold().ForegroundColor(ansi.Red)
)

// cell is one field of a table. Numbers are aligned to the right, and a table can be sorted by them.
type cell struct {
	text    string
	style   ansi.Style
	numeric bool
	value   float64
	room    int // the least width
}

const maxNameWidth = 40

func text(s string) cell { return cell{text: display.Line(s)} }

func name(s string) cell { return cell{text: ansi.Truncate(display.Line(s), maxNameWidth, "…")} }

func id(n int32) cell { return text(fmt.Sprint(n)) }

func (c cell) in(style ansi.Style) cell {
	c.style = style
	return c
}

// inIf styles a cell that needs attention.
func (c cell) inIf(condition bool, style ansi.Style) cell {
	if condition {
		return c.in(style)
	}
	return c
}

func number(v float64, text string, room int) cell {
	return cell{text: text, numeric: true, value: v, room: room}
}

func bytes(v float64) cell { return number(v, display.Size(v).String(), 8) }

func percent(share float64) cell { return number(share, fmt.Sprintf("%.0f%%", share*100), 4) }

// count abbreviates large numbers, as in 12.3k.
func count(v float64) cell {
	scaled, unit := v, ""
	for _, larger := range []string{"k", "M", "G", "T"} {
		if math.Abs(scaled) < 1000 {
			break
		}
		scaled, unit = scaled/1000, larger
	}
	if math.Abs(scaled) >= 100 {
		scaled = math.Round(scaled)
	}
	return number(v, strings.TrimSuffix(fmt.Sprintf("%.1f", scaled), ".0")+unit, 5)
}

func milliseconds(v float64) cell {
	switch {
	case v == 0:
		return number(v, "-", 6)
	case v < 1:
		return number(v, fmt.Sprintf("%.0fµs", v*1000), 6)
	case v < 100:
		return number(v, fmt.Sprintf("%.1fms", v), 6)
	case v < 1000:
		return number(v, fmt.Sprintf("%.0fms", v), 6)
	}
	return number(v, fmt.Sprintf("%.1fs", v/1000), 6)
}

func uptime(seconds int64) cell {
	text := fmt.Sprintf("%dm%02ds", seconds/60, seconds%60)
	if hours := seconds / 3600; hours >= 24 {
		text = fmt.Sprintf("%dd%02dh", hours/24, hours%24)
	} else if hours > 0 {
		text = fmt.Sprintf("%dh%02dm", hours, seconds/60%60)
	}
	return number(float64(seconds), text, 0)
}

func series[T any](points []T, value func(T) float64) []float64 {
	values := make([]float64, len(points))
	for i, p := range points {
		values[i] = value(p)
	}
	return values
}

// sparkline draws the last width values, from zero to the highest of them.
func sparkline(values []float64, width int) string {
	levels := []rune("▁▂▃▄▅▆▇█")
	values = values[max(len(values)-width, 0):]
	line := make([]rune, len(values))
	for i, v := range values {
		line[i] = levels[0]
		if v > 0 {
			line[i] = levels[int(math.Ceil(v/slices.Max(values)*float64(len(levels)-1)))]
		}
	}
	return string(line)
}
