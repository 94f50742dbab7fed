package svg

import (
	"bytes"
	"fmt"
	"html"
	"strings"
)

// Figure is a grid of panels with paragraphs of notes below it.
type Figure struct {
	Panels []Panel
	Notes  []string
}

// Panel is a set of bars on one linear scale, which begins at zero.
type Panel struct {
	Title, Remark string
	Bars          []Bar
}

// Bar is a value with its range.
type Bar struct {
	Name, Detail     string
	Value, Low, High float64
	Text             string
	Highlight        bool
}

// Lengths in pixels.
const (
	width       = 880
	margin      = 24
	columns     = 2
	columnWidth = (width - margin) / columns
	nameWidth   = 112
	barWidth    = columnWidth - margin - nameWidth - 56
	titleHeight = 30
	rowHeight   = 34
	lineHeight  = 16
)

// lineCharacters is the length of a line of notes that fits the width even in a wide font.
const lineCharacters = 136

const style = `<style>
text { font: 13px system-ui, -apple-system, "Segoe UI", Helvetica, Arial, sans-serif; fill: #1b222b }
.strong { font-weight: 600 } .small { font-size: 11px; fill: #5b6673 }
.card { fill: #fff; stroke: #d8dee4 } .bar { fill: #aab4bf } .highlight { fill: #0b93a5 } .range { stroke: #1b222b }
@media (prefers-color-scheme: dark) {
  text { fill: #e4e8ed } .small { fill: #98a3b0 }
  .card { fill: #151c23; stroke: #303a45 } .bar { fill: #5b6875 } .highlight { fill: #2aa9ba } .range { stroke: #e4e8ed }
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
	top, bottom := float64(margin), float64(margin)
	for i, p := range f.Panels {
		if i%columns == 0 {
			top = bottom
		}
		c.panel(p, float64(margin+i%columns*columnWidth), top)
		bottom = max(bottom, top+float64(titleHeight+len(p.Bars)*rowHeight+lineHeight))
	}
	for _, note := range f.Notes {
		for _, line := range wrap(note) {
			c.text(margin, bottom+4, "small", line)
			bottom += lineHeight
		}
		bottom += 4
	}
	height := bottom + 4
	return fmt.Appendf(nil, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%.0f" viewBox="0 0 %[1]d %.0[2]f" role="img">`+"\n%[3]s"+
		`<rect class="card" x="0.5" y="0.5" width="%d" height="%.0f" rx="10"/>`+"\n%s</svg>\n", width, height, style, width-1, height-1, c.Bytes())
}

func (c *canvas) panel(p Panel, x, y float64) {
	fmt.Fprintf(c, `<text x="%.1f" y="%.1f" class="strong">%s <tspan dx="4" class="small" font-weight="400">%s</tspan></text>`+"\n",
		x, y+12, html.EscapeString(p.Title), html.EscapeString(p.Remark))
	most := 1e-9
	for _, b := range p.Bars {
		most = max(most, b.High)
	}
	zero := x + nameWidth
	at := func(v float64) float64 { return zero + v/most*barWidth }
	y += titleHeight
	for _, b := range p.Bars {
		class := "bar"
		if b.Highlight {
			class = "highlight"
		}
		c.text(x, y+9, "", b.Name)
		c.text(x, y+22, "small", b.Detail)
		fmt.Fprintf(c, `<rect class="%s" x="%.1f" y="%.1f" width="%.1f" height="20" rx="2"/>`+"\n", class, zero, y+1, max(at(b.Value)-zero, 1))
		if b.Low < b.High {
			fmt.Fprintf(c, `<path class="range" fill="none" d="M%.1f %.1fv6m0 -3H%.1fm0 -3v6"/>`+"\n", at(b.Low), y+8, at(b.High))
		}
		c.text(at(b.High)+6, y+16, "strong", b.Text)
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
