package config

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"millrace/broker/base/config/pattern"
)

// clientMetricsRows are the configs of a client metrics subscription (KIP-714).
var clientMetricsRows = rows([]Option{
	{Name: "interval.ms", Type: Int, Default: "300000", Doc: "How often clients push their metrics, from 100 ms to one hour."},
	{Name: "match", Type: List, Default: "", Doc: "The conditions that a client must meet, as SELECTOR=REGEX. If empty, every client does."},
	{Name: "metrics", Type: List, Default: "", Doc: "The name prefixes of the metrics that clients push, or * for all."},
})

var clientMetricsByName = byName(clientMetricsRows)

// ClientMetricsOption returns the row of a config of a client metrics subscription, or nil if the name is unknown.
func ClientMetricsOption(name string) *Option { return clientMetricsByName[name] }

// The properties of a client by which a subscription can select it.
const (
	SelectInstanceID      = "client_instance_id"
	SelectClientID        = "client_id"
	SelectSoftwareName    = "client_software_name"
	SelectSoftwareVersion = "client_software_version"
	SelectSourceAddress   = "client_source_address"
	SelectSourcePort      = "client_source_port"
)

var selectors = []string{SelectInstanceID, SelectClientID, SelectSoftwareName, SelectSoftwareVersion, SelectSourceAddress, SelectSourcePort}

// ClientMetrics is a client metrics subscription. It is immutable.
type ClientMetrics struct {
	Interval time.Duration
	Metrics  []string
	Match    map[string]*pattern.Pattern // by selector; each must match the whole property
}

// ResolveClientMetrics validates and parses the configs of a subscription. The error has Kafka's wording.
func ResolveClientMetrics(overrides map[string]string) (*ClientMetrics, error) {
	for _, name := range slices.Sorted(maps.Keys(overrides)) {
		if clientMetricsByName[name] == nil {
			return nil, Refusal("Unknown client metrics configuration: " + name)
		}
	}
	o := clientMetricsByName["interval.ms"]
	v, err := o.Parse(o.valueIn(overrides))
	if err != nil {
		return nil, err
	}
	ms := v.(int64)
	if ms < 100 || ms > msPerHour {
		return nil, Refusal(fmt.Sprintf("Invalid value %d for interval.ms, interval must be between 100 and 3600000 (1 hour)", ms))
	}
	for _, name := range []string{"metrics", "match"} {
		if slices.Contains(splitList(overrides[name]), "") { // not a Refusal, for which Kafka has another error code here
			return nil, &InvalidError{name, fmt.Sprintf("%.100s", overrides[name]), "values must not be empty"}
		}
	}
	m := &ClientMetrics{time.Duration(ms) * time.Millisecond, withoutRepeats(splitList(overrides["metrics"])), map[string]*pattern.Pattern{}}
	for _, condition := range splitList(overrides["match"]) {
		selector, text, _ := strings.Cut(condition, "=")
		selector, text = strings.TrimSpace(selector), strings.TrimSpace(text)
		m.Match[selector], err = pattern.Compile(text)
		if errors.As(err, new(pattern.LimitError)) {
			return nil, &InvalidError{"match", fmt.Sprintf("%.100s", condition), err.Error()}
		}
		if err != nil || text == "" || strings.Contains(text, "=") || !slices.Contains(selectors, selector) {
			return nil, &IllegalMatchError{condition}
		}
	}
	return m, nil
}

// IllegalMatchError reports an entry of a subscription's match config that is not SELECTOR=REGEX.
type IllegalMatchError struct{ Condition string }

func (e *IllegalMatchError) Error() string { return "Illegal client matching pattern: " + e.Condition }

// valueIn returns o's override, or its default.
func (o *Option) valueIn(overrides map[string]string) string {
	if text, set := overrides[o.Name]; set {
		return text
	}
	return o.Default
}

// ClientMetricsEntries describes all configs of a subscription that has the given overrides.
func ClientMetricsEntries(overrides map[string]string) (out []Entry) {
	for _, o := range clientMetricsRows {
		e := entry(o, o.valueIn(overrides), true, nil)
		e.finishOverridable(overrides, DynamicClientMetrics)
		out = append(out, e)
	}
	return out
}
