package header

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"time"
	_ "time/tzdata" // a container may have no time zone files
)

// MaxCronBytes bounds the length of a cron expression.
const MaxCronBytes = 256

// Schedule is a parsed cron expression. It is immutable.
type Schedule struct {
	everyMs int64 // 0 unless it is an interval
	fields  cronFields
	zone    *time.Location
}

// ParseCron parses five cron fields, six fields that begin with the second, or a descriptor such as "@daily" or
// "@every 90s". Times are in UTC unless the expression begins with a zone, as in "CRON_TZ=Europe/Paris 0 9 * * *".
func ParseCron(text []byte) (s Schedule, err error) {
	if len(text) > MaxCronBytes {
		return Schedule{}, fmt.Errorf("longer than %d bytes", MaxCronBytes)
	}
	zone, spec, err := cutZone(string(text))
	if err != nil {
		return Schedule{}, err
	}
	if interval, ok := strings.CutPrefix(spec, "@every "); ok {
		d, err := time.ParseDuration(interval)
		if err != nil || d < time.Second || d%time.Second != 0 {
			return Schedule{}, errors.New("the interval must be a positive number of whole seconds, such as 90s or 1h30m")
		}
		return Schedule{everyMs: d.Milliseconds()}, nil
	}
	s.zone = zone
	s.fields, err = parseFields(strings.Fields(cmp.Or(descriptors[spec], spec)))
	return s, err
}

// maxSearchStartMs is in the year 9999. It keeps the times of a search from overflowing.
const maxSearchStartMs = 253_400_000_000_000

// Next returns the first occurrence after a time. It returns false if there is none.
func (s Schedule) Next(afterMs int64) (ms int64, ok bool) {
	switch {
	case afterMs > maxSearchStartMs:
		return 0, false
	case s.everyMs > 0:
		return afterMs + s.everyMs, true
	}
	seconds, ok := s.fields.next(s.zone, max(afterMs, 0)/1000+1)
	return seconds * 1000, ok
}

// Following returns the first occurrence after nowMs of a message whose last one was due at dueMs. An interval counts from
// dueMs unless an occurrence was missed, so that it does not drift.
func (s Schedule) Following(dueMs, nowMs int64) (ms int64, ok bool) {
	if s.everyMs > 0 {
		if ms, _ = s.Next(dueMs); ms > nowMs {
			return ms, true
		}
	}
	return s.Next(nowMs)
}

// zoneName matches one spelling of each zone, which bounds the size of zones.
var zoneName = regexp.MustCompile(`^[A-Z][A-Za-z0-9_+-]*(/[A-Z][A-Za-z0-9_+-]*)*$`)

// zones caches the *time.Location of each valid name, because loading one reads a file.
var zones sync.Map

// cutZone splits the time zone off a cron expression. The library panics on a zone that no fields follow.
func cutZone(text string) (zone *time.Location, spec string, err error) {
	name, spec := "UTC", text
	if rest, ok := strings.CutPrefix(text, "CRON_TZ="); ok {
		name, spec, _ = strings.Cut(rest, " ")
	}
	if strings.Contains(spec, "=") {
		return nil, "", errors.New("a time zone must be written once, at the start, as CRON_TZ=NAME")
	}
	if cached, ok := zones.Load(name); ok {
		return cached.(*time.Location), spec, nil
	}
	if zoneName.MatchString(name) && name != "Local" {
		if zone, err := time.LoadLocation(name); err == nil {
			zones.Store(name, zone)
			return zone, spec, nil
		}
	}
	return nil, "", fmt.Errorf("unknown time zone %q", name)
}
