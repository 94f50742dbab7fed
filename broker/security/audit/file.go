package audit

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"time"
)

// File is a Destination that appends one line per event to the file with this path. It opens the file for each write,
// so rotating it takes only a rename.
type File string

// Write implements Destination.
func (path File) Write(_ context.Context, events [][]byte) error {
	f, err := os.OpenFile(string(path), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(appendLines(f, events), f.Close())
}

func appendLines(f *os.File, events [][]byte) error {
	before, err := f.Stat()
	if err != nil {
		return err
	}
	var lines []byte
	for _, e := range events {
		lines = append(append(lines, e...), '\n')
	}
	_, err = f.Write(lines)
	if !before.Mode().IsRegular() { // such as /dev/stdout
		return err
	}
	if err != nil {
		return errors.Join(err, f.Truncate(before.Size())) // a partial line would spoil the next one
	}
	return f.Sync()
}

// ServerLog is a Destination that writes to the node's ordinary log. It ignores the log level, because a user who may
// change that level must not be able to turn off the audit log.
type ServerLog struct{ handlers []slog.Handler }

// NewServerLog returns a ServerLog that writes each event to all of the handlers. They must filter by level only in their
// method Enabled, as the text and JSON handlers of package slog do.
func NewServerLog(handlers ...slog.Handler) ServerLog { return ServerLog{handlers} }

// Write implements Destination. It never fails.
func (s ServerLog) Write(ctx context.Context, events [][]byte) error {
	for _, e := range events {
		line := slog.NewRecord(time.Now(), slog.LevelInfo, "audit event", 0)
		line.AddAttrs(slog.String("event", string(e)))
		for _, h := range s.handlers {
			_ = h.Handle(ctx, line) // there is no other place to report a failure of the log
		}
	}
	return nil
}
