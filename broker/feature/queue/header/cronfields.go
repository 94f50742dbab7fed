package header

import (
	"errors"
	"math"
	"math/bits"
	"strconv"
	"strings"
	"time"

	"github.com/robfig/cron/v3"
)

// cronParser only parses. The library's search skips or repeats times when the clocks change, and never returns if it meets a
// day that the zone has left out.
var cronParser = cron.NewParser(cron.SecondOptional | cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow)

// cronFields has a bit for each value that a field allows.
type cronFields struct {
	seconds, minutes, hours, days, months, weekdays uint64
	// eitherDay means that a day needs to match only one of days and weekdays.
	eitherDay bool
	// fixedTime means that the schedule names times of the day, each of which occurs once even if the clocks change.
	fixedTime bool
}

// descriptors holds the fields that the descriptors stand for.
var descriptors = map[string]string{
	"@hourly": "0 * * * *", "@daily": "0 0 * * *", "@midnight": "0 0 * * *", "@weekly": "0 0 * * 0",
	"@monthly": "0 0 1 * *", "@yearly": "0 0 1 1 *", "@annually": "0 0 1 1 *",
}

// parseFields parses five or six fields.
func parseFields(texts []string) (f cronFields, err error) {
	n := len(texts)
	if n != 5 && n != 6 {
		return f, errors.New("expected 5 or 6 fields, or a descriptor such as @daily")
	}
	texts[n-1] = moveSundays(texts[n-1])
	parsed, err := cronParser.Parse(strings.Join(texts, " "))
	if err != nil {
		return f, err
	}
	spec := parsed.(*cron.SpecSchedule)           // the parser has no descriptors
	const values, allHours = 1<<60 - 1, 1<<24 - 1 // the library keeps a flag in the highest bit
	f = cronFields{
		seconds: spec.Second & values, minutes: spec.Minute & values, hours: spec.Hour & values,
		days: spec.Dom & values, months: spec.Month & values, weekdays: spec.Dow & values,
	}
	if f.seconds == 0 || f.minutes == 0 || f.hours == 0 {
		return f, errors.New("a field has no value") // a search would try every minute of many years
	}
	// Unix cron looks only at the first character, so */2 counts like *.
	star := func(fromEnd int) bool { return strings.ContainsAny(texts[n-fromEnd][:1], "*?") }
	f.eitherDay = !star(3) && !star(1)
	f.fixedTime = !star(5) && !star(4) && f.hours != allHours
	return f, nil
}

// moveSundays rewrites the items of a day-of-week field that the library refuses because they end on Sunday, such as 7, 5-7
// and SAT-SUN. It leaves malformed items for the library to report.
func moveSundays(field string) string {
	const sunday = 7
	items := strings.Split(field, ",")
	for i, item := range items {
		span, stepText, hasStep := strings.Cut(item, "/")
		fromText, toText, isRange := strings.Cut(span, "-")
		from, to, step := weekday(fromText), weekday(toText), 1
		if !isRange {
			to = from
		}
		if hasStep {
			step, _ = strconv.Atoi(stepText)
		}
		if from < 0 || step < 1 || to != sunday && (to != 0 || from == 0) {
			continue
		}
		var days []string
		for day := from; day <= sunday; day += min(step, sunday+1) {
			days = append(days, strconv.Itoa(day%sunday))
		}
		items[i] = strings.Join(days, ",")
	}
	return strings.Join(items, ",")
}

// weekday returns 0 to 7, or -1 if text is no day of the week.
func weekday(text string) int {
	if len(text) == 1 && text[0] >= '0' && text[0] <= '7' {
		return int(text[0] - '0')
	}
	for day := range time.Weekday(7) {
		if strings.EqualFold(text, day.String()[:3]) {
			return int(day)
		}
	}
	return -1
}

const (
	secondsPerDay = 24 * 60 * 60
	// maxShiftSeconds is where Unix cron stops making up for a change of the clocks, and simply follows them.
	maxShiftSeconds = 3 * 60 * 60
	// searchSeconds exceeds the longest time between two occurrences, which is that of 29 February on one day of the week.
	searchSeconds = 41 * 366 * secondsPerDay
)

// next returns the first occurrence at or after a Unix time. It searches the periods in which the zone's offset is constant.
// A local time is the Unix time plus that offset.
func (f cronFields) next(zone *time.Location, from int64) (int64, bool) {
	at := from - maxShiftSeconds // from may be in an hour that is being repeated
	before, _ := period(zone, at)
	repeatedUntil := int64(math.MinInt64) // local time
	for at < from+searchSeconds {
		offset, end := period(zone, at)
		end = min(end, from+searchSeconds)
		switch shift := offset - before; {
		case !f.fixedTime || max(shift, -shift) >= maxShiftSeconds:
		case shift < 0:
			repeatedUntil = at + before
		case at >= from:
			if _, skipped := f.firstLocal(at+before, at+offset); skipped {
				return at, true
			}
		}
		if local, ok := f.firstLocal(max(max(at, from)+offset, repeatedUntil), end+offset); ok {
			return local - offset, true
		}
		at, before = end, offset
	}
	return 0, false
}

// period returns the zone's offset at a Unix time, and a later time up to which it holds.
func period(zone *time.Location, at int64) (offset, end int64) {
	t := time.Unix(at, 0).In(zone)
	_, seconds := t.Zone()
	_, until := t.ZoneBounds()
	switch {
	case until.IsZero():
		return int64(seconds), at + searchSeconds
	case until.Unix() <= at: // ZoneBounds ends a leap year one day early
		return int64(seconds), at - at%secondsPerDay + secondsPerDay
	}
	return int64(seconds), until.Unix()
}

// firstLocal returns the first local time in [from, end) that matches.
func (f cronFields) firstLocal(from, end int64) (int64, bool) {
	for from < end {
		t := time.Unix(from, 0).UTC()
		year, month, day := t.Date()
		if f.months&(1<<month) == 0 {
			from = time.Date(year, month+1, 1, 0, 0, 0, 0, time.UTC).Unix()
			continue
		}
		midnight := t.Truncate(24 * time.Hour).Unix()
		byDay, byWeekday := f.days&(1<<day) != 0, f.weekdays&(1<<t.Weekday()) != 0
		if byDay && byWeekday || f.eitherDay && (byDay || byWeekday) {
			if second, ok := f.firstOfDay(from - midnight); ok {
				return midnight + second, midnight+second < end
			}
		}
		from = midnight + secondsPerDay
	}
	return 0, false
}

// firstOfDay returns the first second of a day that matches and is at least from.
func (f cronFields) firstOfDay(from int64) (int64, bool) {
	// atLeast returns the lowest allowed value that is at least n, or 64.
	atLeast := func(allowed uint64, n int64) int64 { return int64(bits.TrailingZeros64(allowed >> n << n)) }
	for hour := atLeast(f.hours, from/3600); hour < 24; hour = atLeast(f.hours, hour+1) {
		inHour := max(from-hour*3600, 0)
		for minute := atLeast(f.minutes, inHour/60); minute < 60; minute = atLeast(f.minutes, minute+1) {
			if second := atLeast(f.seconds, max(inHour-minute*60, 0)); second < 60 {
				return hour*3600 + minute*60 + second, true
			}
		}
	}
	return 0, false
}
