package segment

import (
	"fmt"
	"io"
	"log/slog"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestAFaultIsLoggedOnceAMinuteForEachLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		node := LimitDiskFaults(slog.New(slog.NewTextHandler(&out, nil)))
		dir := LimitDiskFaults(node)
		for i := range 61 {
			err := fmt.Errorf("write %d: %w", i, syscall.ENOSPC)
			node.With("partition", i).Warn("full", "err", err)
			dir.Warn("full", "err", err)
			node.Warn("other", "err", io.EOF)
			time.Sleep(time.Second)
		}
		for text, want := range map[string]int{"msg=full": 4, "repeated=59": 2, "msg=other": 61} {
			if n := strings.Count(out.String(), text); n != want {
				t.Errorf("%d lines with %s, want %d", n, text, want)
			}
		}
	})
}
