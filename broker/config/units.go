package config

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"slices"
	"strings"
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
func convertUnits(static map[string]string) error {
	for _, o := range rowsFor(static) {
		match := numberWithUnit.FindStringSubmatch(strings.TrimSpace(static[o.Name]))
		m, ok := o.measure()
		if match == nil || !ok {
			continue
		}
		plain, err := m.convert(match[1], match[2], o.Type)
		if err != nil {
			return &InvalidError{o.Name, match[0], err.Error()}
		}
		if _, err := o.Parse(plain); err != nil {
			if invalid, ok := errors.AsType[*InvalidError](err); ok {
				invalid.Value = match[0] // as the operator wrote it
			}
			return err
		}
		static[o.Name] = plain
	}
	return nil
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
