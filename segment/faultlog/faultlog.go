// Package faultlog keeps one fault of a disk from filling the log. A full disk fails the same operation for every
// partition, again and again.
package faultlog

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"
)

// interval is the least time between two lines with the same message and fault.
const interval = time.Minute

// Limit returns a logger that limits the warnings and errors whose attribute "err" wraps one of the faults. The first line
// with a message passes. Its repetitions are logged at level Debug for a minute, and the next line that passes has their
// number in "repeated". If logger is itself a result of Limit, the new limit replaces its limit.
func Limit(logger *slog.Logger, faults ...error) *slog.Logger {
	next := logger.Handler()
	if h, ok := next.(handler); ok {
		next = h.Handler
	}
	return slog.New(handler{next, &limit{faults: faults, lines: map[kind]history{}}})
}

type handler struct {
	slog.Handler
	limit *limit
}

func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return handler{h.Handler.WithAttrs(attrs), h.limit}
}

func (h handler) WithGroup(name string) slog.Handler {
	return handler{h.Handler.WithGroup(name), h.limit}
}

func (h handler) Handle(ctx context.Context, r slog.Record) error {
	fault := h.limit.faultIn(r)
	if fault == nil {
		return h.Handler.Handle(ctx, r)
	}
	repeated, passes := h.limit.admit(kind{r.Message, fault}, r.Time)
	switch {
	case !passes && !h.Enabled(ctx, slog.LevelDebug):
		return nil
	case !passes:
		r.Level = slog.LevelDebug
	case repeated > 0:
		r = r.Clone()
		r.AddAttrs(slog.Int("repeated", repeated))
	}
	return h.Handler.Handle(ctx, r)
}

type limit struct {
	faults []error

	mu    sync.Mutex
	lines map[kind]history // bounded, because messages are constants
}

type kind struct {
	message string
	fault   error
}

type history struct {
	passed   time.Time
	repeated int
}

// faultIn returns the fault that a warning or an error reports, or nil.
func (l *limit) faultIn(r slog.Record) error {
	if r.Level < slog.LevelWarn {
		return nil
	}
	var err error
	for a := range r.Attrs {
		if a.Key == "err" {
			err, _ = a.Value.Any().(error)
		}
	}
	for _, fault := range l.faults {
		if errors.Is(err, fault) {
			return fault
		}
	}
	return nil
}

func (l *limit) admit(k kind, now time.Time) (repeated int, passes bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	h := l.lines[k]
	if now.Sub(h.passed) < interval {
		l.lines[k] = history{h.passed, h.repeated + 1}
		return 0, false
	}
	l.lines[k] = history{passed: now}
	return h.repeated, true
}
