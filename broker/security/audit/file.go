package audit

import (
	"context"
	"errors"
	"log/slog"
	"os"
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

// ServerLog is a Destination that writes to the node's ordinary log.
type ServerLog struct{ Logger *slog.Logger }

// Write implements Destination.
func (s ServerLog) Write(_ context.Context, events [][]byte) error {
	for _, e := range events {
		s.Logger.Info("audit event", "event", string(e))
	}
	return nil
}
