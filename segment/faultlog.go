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

// diskFaults are the errors whose log lines are limited: those of a failing or full disk, and the lack of file descriptors.
var diskFaults = []error{
	ErrNoSpace, ErrDirOffline, ErrBusy, unix.ENOSPC, unix.EDQUOT, unix.EIO, unix.EROFS, unix.EACCES, unix.EPERM, unix.EMFILE, unix.ENFILE,
}

// LimitDiskFaults returns a logger that limits the warnings and errors whose attribute "err" wraps one of diskFaults. The
// first line with a given message and fault passes. For the next minute, its repetitions are logged at level Debug. The
// next line that passes has their number in the attribute "repeated".
//
// If logger itself came from LimitDiskFaults, the result replaces that limit with a new one. Each log dir thus gets a limit
// of its own.
func LimitDiskFaults(logger *slog.Logger) *slog.Logger {
	next := logger.Handler()
	if h, ok := next.(faultHandler); ok {
		next = h.Handler
	}
	return slog.New(faultHandler{next, new(sync.Map)})
}

// faultLine identifies the log lines that count as repetitions of each other.
type faultLine struct {
	message string
	fault   error
}

// faultRate allows one line a minute. A fair.LogLimit can tell several keys apart, but each faultLine has a LogLimit of its
// own. The only key is therefore the empty struct.
var faultRate = fair.LogRate{Interval: time.Minute, Keys: 1, LinesPerKey: 1}

// faultHandler is the handler of LimitDiskFaults. It passes records on to the embedded Handler.
type faultHandler struct {
	slog.Handler
	limits *sync.Map // maps each faultLine to its *fair.LogLimit; bounded, because log messages are constants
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
	if !passes {
		if !h.Enabled(ctx, slog.LevelDebug) {
			return nil
		}
		r.Level = slog.LevelDebug
	} else if repeated > 0 {
		r = r.Clone()
		r.AddAttrs(slog.Int("repeated", repeated))
	}
	return h.Handler.Handle(ctx, r)
}

// faultIn returns the element of diskFaults that the attribute "err" of a warning or an error wraps, or nil.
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
