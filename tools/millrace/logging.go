package main

import (
	"fmt"
	"log/slog"

	"millrace/tools/millrace/service"
)

// newLogger returns the logger of a node, which writes to stderr without blocking. flush writes out the queued lines.
func newLogger(level string, asJSON bool, explain func(error) error) (log *slog.Logger, flush func(), err error) {
	var l slog.Level
	if err := l.UnmarshalText([]byte(level)); err != nil {
		return nil, nil, fmt.Errorf("--log-level must be debug, info, warn or error, not %q", level)
	}
	o := &slog.HandlerOptions{Level: l}
	stderr, isJournal := service.Stderr()
	o.ReplaceAttr = func(groups []string, a slog.Attr) slog.Attr {
		if isJournal && len(groups) == 0 && a.Key == slog.TimeKey {
			return slog.Attr{} // the journal records the time
		}
		if err, ok := a.Value.Any().(error); ok {
			return slog.Any(a.Key, explain(err))
		}
		return a
	}
	lines := newLogQueue(stderr, asJSON)
	if asJSON {
		return slog.New(slog.NewJSONHandler(lines, o)), lines.flush, nil
	}
	return slog.New(slog.NewTextHandler(lines, o)), lines.flush, nil
}
