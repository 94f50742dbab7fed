package cli

import (
	"errors"
	"strconv"
	"strings"
	"time"

	"millrace/broker/config"
)

const positionHelp = "A POSITION is one of:\n" +
	"  start, end           the oldest record, or just after the newest\n" +
	"  1500                 that offset in each partition\n" +
	"  -10                  ten offsets before the end of each partition\n" +
	"  \"10m ago\"            the first record from that time on; the units are ms, s, m, h and d\n" +
	"  2026-05-01T12:00:00  the same for a time or a date, which is local unless it ends in Z or a zone"

type positionKind int

const (
	noPosition positionKind = iota
	atStart
	atEnd
	atOffset
	beforeEnd
	atTime
)

// position is a flag that names a place in each partition of a topic.
type position struct {
	kind  positionKind
	value int64 // an offset, a distance from the end, or Unix milliseconds
	text  string
}

func (p *position) String() string { return p.text }
func (*position) Type() string     { return "POSITION" }

func (p *position) Set(text string) (err error) {
	p.text = text
	p.kind, p.value, err = parsePosition(text, time.Now())
	return err
}

func parsePosition(text string, now time.Time) (positionKind, int64, error) {
	switch text {
	case "start", "beginning", "earliest":
		return atStart, 0, nil
	case "end", "latest":
		return atEnd, 0, nil
	}
	if digits, negative := strings.CutPrefix(text, "-"); digits != "" {
		if n, err := strconv.ParseUint(digits, 10, 63); err == nil && negative {
			return beforeEnd, int64(n), nil
		} else if err == nil {
			return atOffset, int64(n), nil
		}
	}
	// A negative timestamp would be one of the special ones.
	if age, ok := strings.CutSuffix(text, "ago"); ok {
		d, err := config.ParseDuration(strings.TrimSpace(age))
		return atTime, max(now.Add(-d).UnixMilli(), 0), err
	}
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly} {
		if t, err := time.ParseInLocation(layout, strings.Replace(text, " ", "T", 1), now.Location()); err == nil {
			return atTime, max(t.UnixMilli(), 0), nil
		}
	}
	return noPosition, 0, errors.New(`use start, end, an offset, -N, "10m ago" or a time such as 2026-05-01T12:00:00`)
}

// resolve returns the offset of a position in each partition of r. The offsets are within r.
func (s *session) resolve(p position, r logRange) (offsets, error) {
	var byTime offsets
	if p.kind == atTime {
		var err error
		if byTime, err = s.listOffsets(r.offsetQuery, p.value); err != nil {
			return nil, err
		}
	}
	resolved := offsets{}
	for _, partition := range r.partitions {
		start, end := r.starts[partition], r.ends[partition]
		offset := end
		switch {
		case p.kind == atStart:
			offset = start
		case p.kind == atOffset:
			offset = p.value
		case p.kind == beforeEnd:
			offset = end - p.value
		case p.kind == atTime && byTime[partition] >= 0:
			offset = byTime[partition]
		}
		resolved[partition] = max(start, min(offset, end))
	}
	return resolved, nil
}
