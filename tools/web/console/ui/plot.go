package ui

import (
	"math"
	"strconv"
)

// Plots is what the source of a plot component answers with, by the component's key.
type Plots map[string]Plot

// Unit selects how plot.js labels values.
type Unit string

// The units of a plot.
const (
	Bytes          Unit = "bytes"
	BytesPerSecond Unit = "bytes/s"
	Count          Unit = "count"
	PerSecond      Unit = "count/s"
	Seconds        Unit = "seconds"
	Percent        Unit = "percent"
)

// Plot is one or more lines over time.
type Plot struct {
	Unit   Unit     `json:"unit"`
	Times  []int64  `json:"times"` // Unix seconds, ascending
	Series []Series `json:"series"`
	Note   string   `json:"note,omitempty"` // what the plot lacks
}

// Series is a line with a value for each of the plot's times.
type Series struct {
	Name   string `json:"name"`
	Values Values `json:"values"`
}

// Values has NaN where a line has a gap.
type Values []float64

// MarshalJSON writes a gap as null, and no more digits than a plot shows.
func (values Values) MarshalJSON() ([]byte, error) {
	text := []byte{'['}
	for i, v := range values {
		if i > 0 {
			text = append(text, ',')
		}
		if math.IsNaN(v) || math.IsInf(v, 0) {
			text = append(text, "null"...)
		} else {
			text = strconv.AppendFloat(text, v, 'g', 5, 64)
		}
	}
	return append(text, ']'), nil
}
