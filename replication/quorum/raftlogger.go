package quorum

import (
	"context"
	"fmt"
	"log/slog"
)

// raftLogger implements raft.Logger. The library's messages speak of indexes and raft IDs, which mean nothing to an
// operator, so all but its errors are logged at the debug level.
type raftLogger struct{ log *slog.Logger }

func (l raftLogger) Debugf(format string, v ...any) {
	if l.log.Enabled(context.Background(), slog.LevelDebug) {
		l.log.Debug("raft library", "detail", fmt.Sprintf(format, v...))
	}
}

func (l raftLogger) Errorf(format string, v ...any) {
	l.log.Error("raft library", "detail", fmt.Sprintf(format, v...))
}

func (l raftLogger) Debug(v ...any)                   { l.Debugf("%s", fmt.Sprint(v...)) }
func (l raftLogger) Info(v ...any)                    { l.Debug(v...) }
func (l raftLogger) Infof(format string, v ...any)    { l.Debugf(format, v...) }
func (l raftLogger) Warning(v ...any)                 { l.Debug(v...) }
func (l raftLogger) Warningf(format string, v ...any) { l.Debugf(format, v...) }
func (l raftLogger) Error(v ...any)                   { l.Errorf("%s", fmt.Sprint(v...)) }
func (l raftLogger) Fatal(v ...any)                   { l.Panic(v...) }
func (l raftLogger) Fatalf(format string, v ...any)   { l.Panicf(format, v...) }
func (l raftLogger) Panic(v ...any)                   { panic("raft: " + fmt.Sprint(v...)) }
func (l raftLogger) Panicf(format string, v ...any)   { l.Panic(fmt.Sprintf(format, v...)) }
