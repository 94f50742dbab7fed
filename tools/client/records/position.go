package records

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/config"
)

// PositionKind says what the value of a Position means.
type PositionKind int

const (
	NoPosition PositionKind = iota
	AtStart
	AtEnd
	AtOffset
	BeforeEnd
	AtTime
)

// Position names a place in each partition of a topic.
type Position struct {
	Kind  PositionKind
	Value int64 // an offset, a distance from the end, or Unix milliseconds
}

// ParsePosition accepts start, end, an offset, -N, an age such as "10m ago", and a time, which is in the location of now
// unless it has a zone.
func ParsePosition(text string, now time.Time) (Position, error) {
	switch text {
	case "start", "beginning", "earliest":
		return Position{Kind: AtStart}, nil
	case "end", "latest":
		return Position{Kind: AtEnd}, nil
	}
	if digits, negative := strings.CutPrefix(text, "-"); digits != "" {
		if n, err := strconv.ParseUint(digits, 10, 63); err == nil && negative {
			return Position{BeforeEnd, int64(n)}, nil
		} else if err == nil {
			return Position{AtOffset, int64(n)}, nil
		}
	}
	// A negative timestamp would be one of the special ones.
	if age, ok := strings.CutSuffix(text, "ago"); ok {
		d, err := config.ParseDuration(strings.TrimSpace(age))
		return Position{AtTime, max(now.Add(-d).UnixMilli(), 0)}, err
	}
	if t, ok := parseTime(text, now.Location()); ok {
		return Position{AtTime, max(t.UnixMilli(), 0)}, nil
	}
	return Position{}, errors.New(`use start, end, an offset, -N, "10m ago" or a time such as 2026-05-01T12:00:00`)
}

func parseTime(text string, zone *time.Location) (time.Time, bool) {
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly} {
		if t, err := time.ParseInLocation(layout, strings.Replace(text, " ", "T", 1), zone); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}

// Resolve returns the offset of a position in each partition of r. The offsets are within r. NoPosition is the end.
func (r Range) Resolve(ctx context.Context, client *kgo.Client, p Position) (Offsets, error) {
	var byTime Offsets
	if p.Kind == AtTime {
		var err error
		if byTime, err = ListOffsets(ctx, client, r.OffsetQuery, p.Value); err != nil {
			return nil, err
		}
	}
	resolved := Offsets{}
	for _, partition := range r.Partitions {
		start, end := r.Starts[partition], r.Ends[partition]
		offset := end
		switch {
		case p.Kind == AtStart:
			offset = start
		case p.Kind == AtOffset:
			offset = p.Value
		case p.Kind == BeforeEnd:
			offset = end - p.Value
		case p.Kind == AtTime && byTime[partition] >= 0:
			offset = byTime[partition]
		}
		resolved[partition] = max(start, min(offset, end))
	}
	return resolved, nil
}
