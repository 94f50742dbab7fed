package segment

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"millrace/net/fair"
)

// A full disk fails the same operation for every partition, again and again. This file has a slog.Handler that keeps such a
// fault from flooding the broker's log output.

// faultRate allows one line a minute. Each faultLine has its own limiter, so a limiter sees only one key, the empty struct.
var faultRate = fair.LogRate{Interval: time.Minute, Keys: 1, LinesPerKey: 1}

// diskFaults are the faults of a disk, and the lack of file descriptors.
var diskFaults = []error{
	ErrNoSpace, ErrDirOffline, ErrBusy, unix.ENOSPC, unix.EDQUOT, unix.EIO, unix.EROFS, unix.EACCES, unix.EPERM, unix.EMFILE, unix.ENFILE,
}

// LimitDiskFaults returns a logger that limits the warnings and errors whose attribute "err" wraps one of diskFaults. The
// first line with a given message and fault passes. For the next minute, its repetitions are logged at level Debug. The
// next line that passes has their number in the attribute "repeated".
//
// If logger came from LimitDiskFaults, the result does not share its limit, but replaces it. So each log dir has its own.
func LimitDiskFaults(logger *slog.Logger) *slog.Logger {
	next := logger.Handler()
	if h, ok := next.(faultHandler); ok {
		next = h.Handler
	}
	return slog.New(faultHandler{next, new(sync.Map)})
}

// faultHandler is the handler of LimitDiskFaults. It passes records on to the embedded Handler.
type faultHandler struct {
	slog.Handler
	limits *sync.Map // a fair.LogLimit for each faultLine; bounded, because messages are constants
}

func (h faultHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return faultHandler{h.Handler.WithAttrs(attrs), h.limits}
}

func (h faultHandler) WithGroup(name string) slog.Handler {
	return faultHandler{h.Handler.WithGroup(name), h.limits}
}

func (h faultHandler) Handle(ctx context.Context, r slog.Record) error {
	fault := faultIn(r)
	if fault == nil {
		return h.Handler.Handle(ctx, r)
	}
	limit, _ := h.limits.LoadOrStore(faultLine{r.Message, fault}, new(fair.LogLimit[struct{}]))
	repeated, passes := limit.(*fair.LogLimit[struct{}]).Admit(faultRate, struct{}{})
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

// faultLine identifies the log lines that count as repetitions of each other.
type faultLine struct {
	message string
	fault   error
}

// faultIn returns the fault that a warning or an error reports, or nil.
func faultIn(r slog.Record) error {
	if r.Level < slog.LevelWarn {
		return nil
	}
	var err error
	for a := range r.Attrs {
		if a.Key == "err" {
			err, _ = a.Value.Any().(error)
		}
	}
	for _, fault := range diskFaults {
		if errors.Is(err, fault) {
			return fault
		}
	}
	return nil
}
