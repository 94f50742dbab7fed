package config

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// InvalidError reports an invalid config value. Its text matches Kafka's, so admin tools show a familiar message.
type InvalidError struct {
	Name   string
	Value  string
	Reason string
}

func (e *InvalidError) Error() string {
	return fmt.Sprintf("Invalid value %s for configuration %s: %s", e.Value, e.Name, e.Reason)
}

// Refusal is a configuration error with free-form text, for cases that InvalidError does not fit.
type Refusal string

func (r Refusal) Error() string { return string(r) }

// Parse converts text to a bool, int64, float64, string or []string, according to the row's type, and checks the row's
// bounds. The error is an *InvalidError or a Refusal and never contains a password.
func (o *Option) Parse(text string) (any, error) {
	v, reason := o.parseType(strings.TrimSpace(text))
	if reason != "" {
		return nil, &InvalidError{o.Name, strings.TrimSpace(text), reason}
	}
	items, isSet := v.([]string)
	isSet = isSet && !o.Verbatim
	if isSet && slices.Contains(items, "") {
		return nil, Refusal("Configuration '" + o.Name + "' values must not be empty.")
	}
	if o.Bounds != nil {
		if err := o.Bounds(o, v); err != nil {
			return nil, err
		}
	}
	if isSet {
		return withoutRepeats(items), nil
	}
	return v, nil
}

// withoutRepeats keeps the first of equal items.
func withoutRepeats(items []string) []string {
	seen := make(map[string]bool, len(items))
	return slices.DeleteFunc(items, func(item string) bool {
		repeated := seen[item]
		seen[item] = true
		return repeated
	})
}

func (o *Option) parseType(s string) (v any, reason string) {
	switch o.Type {
	case Boolean:
		switch {
		case strings.EqualFold(s, "true"):
			return true, ""
		case strings.EqualFold(s, "false"):
			return false, ""
		}
		return nil, "Expected value to be either true or false"
	case Int:
		return parseInt(s, 32, "INT")
	case Short:
		return parseInt(s, 16, "SHORT")
	case Long:
		return parseInt(s, 64, "LONG")
	case Double:
		f, err := strconv.ParseFloat(s, 64)
		if err != nil || math.IsNaN(f) {
			return nil, "Not a number of type DOUBLE"
		}
		return f, ""
	case List:
		return splitList(s), ""
	default:
		return s, ""
	}
}

func parseInt(s string, bits int, name string) (any, string) {
	n, err := strconv.ParseInt(s, 10, bits)
	if err != nil {
		return nil, "Not a number of type " + name
	}
	return n, ""
}

// splitList splits s at commas and trims the items. A blank string is an empty list.
func splitList(s string) []string {
	if strings.TrimSpace(s) == "" {
		return []string{}
	}
	items := strings.Split(s, ",")
	for i := range items {
		items[i] = strings.TrimSpace(items[i])
	}
	return items
}

// ListItems returns the items of a config that is a list, without the empty ones.
func ListItems(list string) []string { return splitItems(list, ",") }

func splitItems(list, separator string) (items []string) {
	for item := range strings.SplitSeq(list, separator) {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}

// Format prints a parsed value as Kafka does in DescribeConfigs.
func Format(v any) string {
	switch v := v.(type) {
	case float64:
		return formatDouble(v)
	case []string:
		return strings.Join(v, ",")
	default:
		return fmt.Sprint(v)
	}
}

// formatDouble formats f like Java's Double.toString: with at least one fraction digit, and with an exponent outside
// the range 10^-3 to 10^7.
func formatDouble(f float64) string {
	if a := math.Abs(f); f == 0 || a >= 1e-3 && a < 1e7 {
		s := strconv.FormatFloat(f, 'f', -1, 64)
		if !strings.Contains(s, ".") {
			s += ".0"
		}
		return s
	}
	if math.IsInf(f, 0) {
		return strings.Replace(strconv.FormatFloat(f, 'f', -1, 64), "+Inf", "Infinity", 1)
	}
	mantissa, exponent, _ := strings.Cut(strconv.FormatFloat(f, 'e', -1, 64), "e")
	if !strings.Contains(mantissa, ".") {
		mantissa += ".0"
	}
	n, _ := strconv.Atoi(exponent)
	return mantissa + "E" + strconv.Itoa(n)
}
