package main

import (
	"fmt"
	"log/slog"

	"millrace/tools/millrace/service"
)

// parseLogLevel returns the level that --log-level names, in a variable that admin clients can change later.
func parseLogLevel(name string) (*slog.LevelVar, error) {
	level := new(slog.LevelVar)
	if err := level.UnmarshalText([]byte(name)); err != nil {
		return nil, fmt.Errorf("--log-level must be debug, info, warn or error, not %q", name)
	}
	return level, nil
}

// newLogger returns the logger of a node, which writes to stderr without blocking. flush writes out the queued lines.
func newLogger(level slog.Leveler, asJSON bool, explain func(error) error) (log *slog.Logger, flush func()) {
	o := &slog.HandlerOptions{Level: level}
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
		return slog.New(slog.NewJSONHandler(lines, o)), lines.flush
	}
	return slog.New(slog.NewTextHandler(lines, o)), lines.flush
}
