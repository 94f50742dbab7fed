package svg

import (
	"bytes"
	"fmt"
	"html"
	"strings"
)

// Figure is a grid of panels, with paragraphs of notes below it.
type Figure struct {
	Panels []Panel
	Notes  []string
}

// Panel is a set of bars on one linear scale, which begins at zero.
type Panel struct {
	Title, Subtitle string
	Bars            []Bar
}

// Bar is a value with its range.
type Bar struct {
	Value, Low, High float64
	Name, Text       string
	Highlighted      bool
}

// Lengths in pixels.
const (
	width       = 840
	margin      = 16
	gap         = 32
	columns     = 2
	columnWidth = (width - 2*margin + gap) / columns
	nameWidth   = 116
	valueWidth  = 108
	barWidth    = columnWidth - gap - nameWidth - valueWidth
	barHeight   = 11
	titleHeight = 38
	rowHeight   = 18
	lineHeight  = 13
)

// lineCharacters is the length of a line of notes that fits the width even in a wide font.
const lineCharacters = 145

// longestRange limits a panel's scale to this multiple of its largest value, so that one outlier does not shrink all bars.
const longestRange = 1.5

const style = `<style>
text { font: 12px system-ui, -apple-system, "Segoe UI", Helvetica, Arial, sans-serif; fill: #1b222b }
.title { font-size: 13px; font-weight: 600 } .note { font-size: 10px; fill: #4d5763 } .value { text-anchor: end }
.card { fill: #fff; stroke: #d8dee4 } .highlighted { fill: #0b93a5 } .plain { fill: #b4bdc7 } .range { stroke: #1b222b; fill: none }
@media (prefers-color-scheme: dark) {
  text { fill: #e4e8ed } .note { fill: #a5afba }
  .card { fill: #151c23; stroke: #303a45 } .highlighted { fill: #2aa9ba } .plain { fill: #5b6875 } .range { stroke: #e4e8ed }
}
</style>
`

type canvas struct{ bytes.Buffer }

func (c *canvas) text(x, y float64, class, text string) {
	fmt.Fprintf(c, `<text x="%.1f" y="%.1f" class="%s">%s</text>`+"\n", x, y, class, html.EscapeString(text))
}

// Draw returns the image.
func (f Figure) Draw() []byte {
	var c canvas
	bottom := float64(margin)
	top := bottom
	for i, p := range f.Panels {
		if i%columns == 0 {
			top = bottom
		}
		c.panel(p, float64(margin+i%columns*columnWidth), top)
		bottom = max(bottom, top+float64(titleHeight+len(p.Bars)*rowHeight+14))
	}
	for _, note := range f.Notes {
		for _, line := range wrap(note) {
			c.text(margin, bottom+8, "note", line)
			bottom += lineHeight
		}
		bottom += 3
	}
	height := bottom + 4
	return fmt.Appendf(nil, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%.0f" viewBox="0 0 %[1]d %.0[2]f" role="img">`+"\n%[3]s"+
		`<rect class="card" x="0.5" y="0.5" width="%d" height="%.0f" rx="8"/>`+"\n%s</svg>\n", width, height, style, width-1, height-1, c.Bytes())
}

func (c *canvas) panel(p Panel, x, y float64) {
	c.text(x, y+12, "title", p.Title)
	c.text(x, y+28, "note", p.Subtitle)
	largest, highest := 1e-9, 1e-9
	for _, b := range p.Bars {
		largest, highest = max(largest, b.Value), max(highest, b.High)
	}
	most, zero := min(highest, longestRange*largest), x+nameWidth
	at := func(v float64) float64 { return zero + min(v, most)/most*barWidth }
	y += titleHeight
	for _, b := range p.Bars {
		class := "plain"
		if b.Highlighted {
			class = "highlighted"
		}
		c.text(x, y+10, "", b.Name)
		fmt.Fprintf(c, `<rect class="%s" x="%.1f" y="%.1f" width="%.1f" height="%d"/>`+"\n",
			class, zero, y, max(at(b.Value)-zero, 1), barHeight)
		end := "m0 -2.5v5"
		if b.High > most {
			end = "m-3 -2.5l3 2.5l-3 2.5" // an arrow: the range goes on
		}
		if b.Low < b.High {
			fmt.Fprintf(c, `<path class="range" d="M%.1f %.1fv5m0 -2.5H%.1f%s"/>`+"\n", at(b.Low), y+3, at(b.High), end)
		}
		c.text(zero+barWidth+valueWidth, y+10, "value", b.Text)
		y += rowHeight
	}
}

func wrap(text string) (lines []string) {
	for _, word := range strings.Fields(text) {
		if last := len(lines) - 1; last >= 0 && len(lines[last])+1+len(word) <= lineCharacters {
			lines[last] += " " + word
		} else {
			lines = append(lines, word)
		}
	}
	return lines
}
