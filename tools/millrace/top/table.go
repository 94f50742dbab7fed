package top

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/charmbracelet/x/ansi"
)

// tableOverhead is the number of lines that a table has besides its rows: an empty one and the headings.
const tableOverhead = 2

// table is rows of cells. A row may end early; its last cell then takes the rest of the line.
type table struct {
	headings []string
	rows     [][]cell
	empty    string // shown in place of no rows
	sortedBy int
}

func (t *table) add(cells ...cell) { t.rows = append(t.rows, cells) }

func (t table) isNumeric(column int) bool {
	return slices.ContainsFunc(t.rows, func(row []cell) bool { return column < len(row) && row[column].numeric })
}

// nextSortable returns the next column of numbers, or 0 after the last.
func (t table) nextSortable(column int) int {
	for column++; column < len(t.headings); column++ {
		if t.isNumeric(column) {
			return column
		}
	}
	return 0
}

// sorted puts the highest values of a column first. Column 0 keeps the order.
func (t table) sorted(column int) table {
	value := func(row []cell) float64 {
		if column == 0 || column >= len(row) {
			return 0
		}
		return row[column].value
	}
	slices.SortStableFunc(t.rows, func(a, b []cell) int { return cmp.Compare(value(b), value(a)) })
	t.sortedBy = column
	return t
}

// lines returns at most n rows from first on, below the headings. It leaves out the columns that do not fit in width.
func (t table) lines(first, n, width int) []string {
	headings := make([]cell, len(t.headings))
	for i, h := range t.headings {
		headings[i] = (cell{text: h, numeric: t.isNumeric(i), style: bold})
		if i > 0 && i == t.sortedBy {
			headings[i].style = selected
		}
	}
	shown := t.rows[first : first+min(n, len(t.rows)-first)]
	widths := make([]int, len(headings))
	for _, row := range slices.Concat(shown, [][]cell{headings}) {
		for i, c := range row {
			if len(row) == len(headings) || i < len(row)-1 {
				widths[i] = max(widths[i], c.width())
			}
		}
	}
	widths = fitting(widths, width)
	lines := []string{"", align(headings, widths)}
	if len(shown) < len(t.rows) {
		lines[1] += faint.Styled(fmt.Sprintf("  %d-%d of %d", first+1, first+len(shown), len(t.rows)))
	}
	for _, row := range shown {
		lines = append(lines, align(row, widths))
	}
	if len(shown) == 0 {
		lines = append(lines, faint.Styled(t.empty))
	}
	return lines
}

// width leaves room for the longest usual number, so that the columns do not move with every sample.
func (c cell) width() int { return max(ansi.StringWidth(c.text), c.room) }

// fitting returns the first columns that fit. A long text may be cut off, but a number may not.
func fitting(widths []int, room int) []int {
	const readable = 16
	for i, w := range widths {
		if i > 0 && min(w, readable) > room {
			return widths[:i]
		}
		room -= w + len(gap)
	}
	return widths
}

const gap = "  "

func align(row []cell, widths []int) string {
	row = row[:min(len(row), len(widths))]
	texts := make([]string, len(row))
	for i, c := range row {
		text, padding := c.style.Styled(c.text), strings.Repeat(" ", max(widths[i]-ansi.StringWidth(c.text), 0))
		texts[i] = text + padding
		if c.numeric {
			texts[i] = padding + text
		}
	}
	return strings.Join(texts, gap)
}
