package topics

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"

	"millrace/tools/client/display"
	"millrace/tools/web/console/ui"
)

const (
	maxColumns       = 12
	maxOfferedFields = 60
	maxFieldDepth    = 5 // an object that is nested deeper is one field
	maxPathBytes     = 120
	maxWalkedBytes   = 2 << 20 // a larger key or value has no columns
	cellBytes        = 120
)

// fieldColumns are the fields of records that a table shows, and those that it offers. They are named by paths such as
// value.customer.name, key.id and header.trace.
type fieldColumns struct{ Chosen, Offered []string }

func parseColumns(form *ui.Form) (c fieldColumns) {
	for _, path := range form.Values["col"] {
		if len(c.Chosen) == maxColumns {
			form.Fail("col", fmt.Sprintf("Choose at most %d columns.", maxColumns))
			break
		}
		if isShownAsIs(path) && !slices.Contains(c.Chosen, path) {
			c.Chosen = append(c.Chosen, path)
		}
	}
	c.Offered = slices.Clone(c.Chosen)
	return c
}

func isShownAsIs(path string) bool {
	return path != "" && len(path) <= maxPathBytes && display.Line(path) == path
}

// MaxOffered is for the script that adds the fields of later steps.
func (fieldColumns) MaxOffered() int { return maxOfferedFields }

// Has reports whether a field is shown.
func (c fieldColumns) Has(path string) bool { return slices.Contains(c.Chosen, path) }

// cell is one field of one record. It is empty if the record lacks the field.
type cell struct {
	Text         string
	Number, Null bool
}

// cells returns the chosen fields of a record, and offers its others.
func (c *fieldColumns) cells(d decodedRecord) []cell {
	cells := make([]cell, len(c.Chosen))
	d.eachField(func(path string, value json.RawMessage) {
		if i := slices.Index(c.Chosen, path); i >= 0 {
			cells[i] = cellOf(value)
		} else if len(c.Offered) < maxOfferedFields && isShownAsIs(path) && !slices.Contains(c.Offered, path) {
			c.Offered = append(c.Offered, path)
		}
	})
	return cells
}

func cellOf(value json.RawMessage) cell {
	c := cell{Number: value[0] == '-' || '0' <= value[0] && value[0] <= '9', Null: value[0] == 'n'}
	var text string
	if value[0] == '"' && json.Unmarshal(value, &text) == nil {
		value = []byte(text)
	}
	c.Text = shorten(value, cellBytes)
	return c
}

// eachField visits the members of a record's JSON objects that are not objects themselves, and then its headers.
func (d decodedRecord) eachField(visit func(path string, value json.RawMessage)) {
	walkObject("value", d.value.text, maxFieldDepth, visit)
	walkObject("key", d.key.text, maxFieldDepth, visit)
	for _, h := range d.Headers[:min(len(d.Headers), onOwnPage.headers)] {
		text, _ := json.Marshal(shorten(h.Value, cellBytes)) // a string
		visit("header."+h.Key, text)
	}
}

// walkObject visits nothing unless text begins with an object.
func walkObject(path string, text []byte, depth int, visit func(string, json.RawMessage)) {
	if len(text) > maxWalkedBytes || !bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
		return
	}
	d := json.NewDecoder(bytes.NewReader(text))
	for _, err := d.Token(); err == nil && d.More(); {
		token, _ := d.Token()
		name, ok := token.(string)
		var value json.RawMessage
		if !ok || d.Decode(&value) != nil {
			break
		}
		switch member := path + "." + name; {
		case len(member) > maxPathBytes:
		case value[0] == '{' && depth > 1:
			walkObject(member, value, depth-1, visit)
		default:
			visit(member, value)
		}
	}
}
