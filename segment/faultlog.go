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

// One disk fault must not flood the broker's log output. A full disk fails the same operation for every partition, again and again.

// faultRate applies to the lines with the same message and fault.
var faultRate = fair.LogRate{Interval: time.Minute, Keys: 1, LinesPerKey: 1}

// diskFaults are the faults of a disk, and the lack of file descriptors.
var diskFaults = []error{
	ErrNoSpace, ErrDirOffline, ErrBusy, unix.ENOSPC, unix.EDQUOT, unix.EIO, unix.EROFS, unix.EACCES, unix.EPERM, unix.EMFILE, unix.ENFILE,
}

// LimitDiskFaults returns a logger that limits the warnings and errors whose attribute "err" wraps one of diskFaults. The first line
// with a message passes. Its repetitions are logged at level Debug for a minute, and the next line that passes has their
// number in "repeated". If logger is itself such a logger, the new limit replaces its limit, so each log dir has its own.
func LimitDiskFaults(logger *slog.Logger) *slog.Logger {
	next := logger.Handler()
	if h, ok := next.(faultHandler); ok {
		next = h.Handler
	}
	return slog.New(faultHandler{next, new(sync.Map)})
}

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
