package config

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// unit is a suffix of a size or a duration, with its value in bytes or milliseconds.
type unit struct {
	suffix string
	value  int64
}

var (
	sizeUnits = []unit{
		{"B", 1}, {"KB", 1e3}, {"MB", 1e6}, {"GB", 1e9}, {"TB", 1e12},
		{"KiB", 1 << 10}, {"MiB", 1 << 20}, {"GiB", 1 << 30}, {"TiB", 1 << 40},
	}
	durationUnits = []unit{{"ms", 1}, {"s", 1000}, {"m", msPerMinute}, {"h", msPerHour}, {"d", 24 * msPerHour}}

	numberWithUnit = regexp.MustCompile(`^([0-9]+(?:\.[0-9]+)?) *([A-Za-z]+)$`)
)

// measure says what a numeric config counts.
type measure struct {
	name  string // the config's own unit, for messages
	value int64  // that unit in bytes or milliseconds
	units []unit // the suffixes that a value may have
}

// measure derives the unit of a config from its name, as Kafka's naming convention allows. ok is false if the config
// is neither a size nor a duration.
func (o *Option) measure() (m measure, ok bool) {
	if !slices.Contains([]Type{Short, Int, Long, Double}, o.Type) {
		return measure{}, false
	}
	ends := func(suffix string) bool { return strings.HasSuffix(o.Name, suffix) }
	switch {
	case strings.Contains(o.Name, ".bytes"), ends(".buffer.size"), ends(".throttled.rate"):
		return measure{"bytes", 1, sizeUnits}, true
	case ends(".ms"):
		return measure{"milliseconds", 1, durationUnits}, true
	case ends(".seconds"):
		return measure{"seconds", 1000, durationUnits}, true
	case ends(".minutes"):
		return measure{"minutes", msPerMinute, durationUnits}, true
	case ends(".hours"):
		return measure{"hours", msPerHour, durationUnits}, true
	}
	return measure{}, false
}

// convertUnits replaces values such as 256MiB and 7d in the static configuration with plain numbers. Dynamic and topic
// configs take no units: they are stored in the metadata log, which Kafka must still be able to read.
func (t *Table) convertUnits(static map[string]string) error {
	for _, o := range t.rowsFor(static) {
		text, set := static[o.Name]
		if !set {
			continue
		}
		plain, err := o.WithoutUnit(text)
		if err != nil {
			return err
		}
		static[o.Name] = plain
	}
	return nil
}

// WithoutUnit converts a value such as 256MiB or 7d to a plain number. It returns any other value unchanged.
func (o *Option) WithoutUnit(text string) (string, error) {
	match := numberWithUnit.FindStringSubmatch(strings.TrimSpace(text))
	m, ok := o.measure()
	if match == nil || !ok {
		return text, nil
	}
	plain, err := m.convert(match[1], match[2], o.Type)
	if err != nil {
		return "", &InvalidError{o.Name, match[0], err.Error()}
	}
	if _, err := o.Parse(plain); err != nil {
		if invalid, ok := errors.AsType[*InvalidError](err); ok {
			invalid.Value = match[0] // as the operator wrote it
		}
		return "", err
	}
	return plain, nil
}

// WithUnit is the inverse of WithoutUnit. It uses the largest unit that divides the value.
func (o *Option) WithUnit(plain string) string {
	m, ok := o.measure()
	n, err := strconv.ParseInt(plain, 10, 64)
	if !ok || err != nil || n <= 0 || n >= math.MaxInt64/m.value {
		return plain
	}
	n *= m.value
	best := m.units[0]
	for _, u := range m.units {
		if n%u.value == 0 && u.value > best.value {
			best = u
		}
	}
	return fmt.Sprint(n/best.value, best.suffix)
}

// ParseSize returns the bytes of a size such as 1GiB, 1.5MB or 4096.
func ParseSize(text string) (int64, error) {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && n >= 0 {
		return n, nil
	}
	return measure{"bytes", 1, sizeUnits}.parse(text, "a size, such as 512KiB or 1GiB")
}

// ParseDuration parses a duration such as 7d, 1.5h or 1h30m.
func ParseDuration(text string) (time.Duration, error) {
	if d, err := time.ParseDuration(text); err == nil && d >= 0 {
		return d, nil
	}
	ms, err := measure{"milliseconds", 1, durationUnits}.parse(text, "a duration, such as 30s, 10m or 7d")
	if ms > math.MaxInt64/int64(time.Millisecond) {
		return 0, errors.New("the duration is too long")
	}
	return time.Duration(ms) * time.Millisecond, err
}

func (m measure) parse(text, expected string) (int64, error) {
	match := numberWithUnit.FindStringSubmatch(strings.TrimSpace(text))
	if match == nil {
		return 0, errors.New("must be " + expected)
	}
	plain, err := m.convert(match[1], match[2], Long)
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(plain, 10, 64)
}

// convert returns number, which has the given suffix, as a whole number of m's own unit that fits typ.
func (m measure) convert(number, suffix string, typ Type) (string, error) {
	i := slices.IndexFunc(m.units, func(u unit) bool { return strings.EqualFold(u.suffix, suffix) })
	if i < 0 {
		var suffixes []string
		for _, u := range m.units {
			suffixes = append(suffixes, u.suffix)
		}
		return "", fmt.Errorf("the unit must be one of %s", strings.Join(suffixes, ", "))
	}
	n, _ := new(big.Rat).SetString(number) // numberWithUnit has checked the syntax
	n.Mul(n, big.NewRat(m.units[i].value, m.value))
	largest := int64(math.MaxInt64)
	switch typ {
	case Short:
		largest = math.MaxInt16
	case Int:
		largest = math.MaxInt32
	}
	switch {
	case !n.IsInt():
		return "", fmt.Errorf("must be a whole number of %s", m.name)
	case n.Cmp(big.NewRat(largest, 1)) > 0:
		return "", fmt.Errorf("must be no more than %d %s", largest, m.name)
	}
	return n.RatString(), nil
}
