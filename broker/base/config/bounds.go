package config

import (
	"fmt"
	"math"
	"net"
	"regexp"
	"slices"
	"strings"
)

// Bound checks the parsed value of o and returns an error if the value is not allowed.
type Bound func(o *Option, v any) error

// refuse returns the InvalidError for a parsed value, formatted as Kafka formats it.
func refuse(o *Option, v any, reason string) error {
	text := Format(v)
	if items, ok := v.([]string); ok {
		text = "[" + strings.Join(items, ", ") + "]"
	}
	return &InvalidError{o.Name, text, reason}
}

// AtLeast and Between bound integers. Both limits are inclusive.
func AtLeast(low int64) Bound { return Between(low, math.MaxInt64) }

func Between(low, high int64) Bound {
	return func(o *Option, v any) error {
		switch n := v.(int64); {
		case n < low:
			return refuse(o, v, fmt.Sprintf("Value must be at least %d", low))
		case n > high:
			return refuse(o, v, fmt.Sprintf("Value must be no more than %d", high))
		}
		return nil
	}
}

// ratio allows a DOUBLE from 0 to 1.
func ratio(o *Option, v any) error {
	switch f := v.(float64); {
	case f < 0:
		return refuse(o, v, "Value must be at least 0")
	case f > 1:
		return refuse(o, v, "Value must be no more than 1")
	}
	return nil
}

// MinusOneOr allows -1 and the range from low to high.
func MinusOneOr(low, high int64) Bound {
	return func(o *Option, v any) error {
		if n := v.(int64); n != -1 && (n < low || n > high) {
			return refuse(o, v, fmt.Sprintf("Value must be between %d and %d or equal to -1", low, high))
		}
		return nil
	}
}

// unlimitedOrPositive bounds a retention time. It rejects 0, which would delete records as they arrive. Any negative
// value means no limit.
func unlimitedOrPositive(o *Option, v any) error {
	if v.(int64) == 0 {
		return refuse(o, v, "must be unlimited (-1) or, greater than or equal to 1")
	}
	return nil
}

// OneOf allows a STRING from a fixed set.
func OneOf(allowed ...string) Bound {
	return func(o *Option, v any) error {
		if !slices.Contains(allowed, v.(string)) {
			return refuse(o, v, "String must be one of: "+strings.Join(allowed, ", "))
		}
		return nil
	}
}

// ListOf allows a LIST whose items come from a fixed set.
func ListOf(allowed ...string) Bound {
	return func(o *Option, v any) error {
		for _, item := range v.([]string) {
			if !slices.Contains(allowed, item) {
				return refuse(o, item, "String must be one of: "+strings.Join(allowed, ", "))
			}
		}
		return nil
	}
}

// notEmpty allows a LIST with at least one item.
func notEmpty(o *Option, v any) error {
	if len(v.([]string)) == 0 {
		return Refusal("Configuration '" + o.Name + "' must not be empty. Valid values include: any non-empty value")
	}
	return nil
}

var throttledReplica = regexp.MustCompile(`^([0-9]+:[0-9]+)?$`)

// throttledReplicas allows "*" or a list of partition:broker pairs. As in Kafka, an item may be empty.
func throttledReplicas(o *Option, v any) error {
	items := v.([]string)
	if len(items) == 1 && items[0] == "*" {
		return nil
	}
	for _, item := range items {
		if !throttledReplica.MatchString(item) {
			return refuse(o, v, o.Name+" must be the literal '*' or a list of replicas in the following format: "+
				"[partitionId]:[brokerId],[partitionId]:[brokerId],...")
		}
	}
	return nil
}

// unsupported bounds a config that turns on a security feature that Millrace lacks. Ignoring such a config would leave
// the broker open while its operator believes that it is protected. The empty value and the values in off are allowed.
// The error omits the value, which may be a secret.
func unsupported(feature string, off ...string) Bound {
	return func(o *Option, v any) error {
		text := Format(v)
		if text == "" || slices.ContainsFunc(off, func(s string) bool { return strings.EqualFold(s, text) }) {
			return nil
		}
		return Refusal(fmt.Sprintf("%s is set, but Millrace does not support %s; "+
			"remove this config to run without that protection", o.Name, feature))
	}
}

// HostPortOrEmpty allows HOST:PORT or the empty string.
func HostPortOrEmpty(o *Option, v any) error {
	if v.(string) == "" {
		return nil
	}
	if _, _, err := splitHostPort(v.(string)); err != nil {
		return refuse(o, v, err.Error())
	}
	return nil
}

// splitHostPort is net.SplitHostPort with a checked numeric port.
func splitHostPort(s string) (host string, port int32, err error) {
	host, text, err := net.SplitHostPort(s)
	if err != nil {
		return "", 0, fmt.Errorf("must be HOST:PORT, with an IPv6 address in brackets: %q", s)
	}
	n, reason := parseInt(text, 32, "INT")
	if reason != "" || n.(int64) < 0 || n.(int64) > 65535 {
		return "", 0, fmt.Errorf("port must be a number from 0 to 65535: %q", s)
	}
	return host, int32(n.(int64)), nil
}

// backoffMultiplier allows a DOUBLE from 1 to 100.
func backoffMultiplier(o *Option, v any) error {
	if f := v.(float64); f < 1 || f > 100 {
		return refuse(o, v, "Value must be between 1 and 100")
	}
	return nil
}
