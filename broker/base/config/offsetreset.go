package config

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// ResetKind is a strategy of share.auto.offset.reset.
type ResetKind int8

// The strategies.
const (
	ResetLatest ResetKind = iota
	ResetEarliest
	ResetByDuration
)

// OffsetReset says where a share group starts to consume a partition.
type OffsetReset struct {
	Kind     ResetKind
	Duration time.Duration // with ResetByDuration, the age of the first record
}

// Since returns the time of the first record to consume, which is zero for ResetEarliest, or latest for ResetLatest.
func (r OffsetReset) Since(now time.Time) (since time.Time, latest bool) {
	if r.Kind == ResetByDuration {
		return now.Add(-r.Duration), false
	}
	return time.Time{}, r.Kind == ResetLatest
}

// byDuration matches an ISO 8601 duration in days, hours, minutes and seconds.
var byDuration = regexp.MustCompile(`^by_duration:(?i:P(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:\.\d{0,9})?)S)?)?)$`)

func parseOffsetReset(text string) (_ OffsetReset, ok bool) {
	switch text {
	case "latest":
		return OffsetReset{Kind: ResetLatest}, true
	case "earliest":
		return OffsetReset{Kind: ResetEarliest}, true
	}
	match := byDuration.FindStringSubmatch(text)
	if match == nil || strings.ContainsAny(text[len(text)-1:], "PpTt") {
		return OffsetReset{}, false
	}
	var total float64
	for i, unit := range []time.Duration{24 * time.Hour, time.Hour, time.Minute, time.Second} {
		n, _ := strconv.ParseFloat(match[i+1], 64) // 0 if the unit is absent
		total += n * float64(unit)
	}
	return OffsetReset{ResetByDuration, time.Duration(min(total, math.MaxInt64/2))}, true
}

func offsetResetStrategy(o *Option, v any) error {
	if _, ok := parseOffsetReset(v.(string)); !ok {
		return refuse(o, v, fmt.Sprintf("Invalid value `%s` for configuration %s. "+
			"The value must be either 'earliest', 'latest' or of the format 'by_duration:<PnDTnHnMn.nS>'.", v, o.Name))
	}
	return nil
}
