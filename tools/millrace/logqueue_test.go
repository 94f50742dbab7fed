package main

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"
)

// A container's log driver may stop reading.
func TestLoggingDoesNotBlockOnAStalledReader(t *testing.T) {
	r, w := io.Pipe()
	q := newLogQueue(w, false)
	for i := range 2 * maxQueuedLines { // blocks for ever if it waits
		fmt.Fprintf(q, "line %d\n", i)
	}
	read := make(chan string)
	go func() {
		var all bytes.Buffer
		_, _ = io.Copy(&all, r)
		read <- all.String()
	}()
	q.flush()
	w.Close()
	got := <-read
	if !strings.HasPrefix(got, "line 0\n") || !strings.Contains(got, "dropped log lines") {
		t.Errorf("%d bytes, from %.60q on", len(got), got)
	}
	if n := strings.Count(got, "line "); n < maxQueuedLines {
		t.Errorf("%d lines of %d that had room", n, maxQueuedLines)
	}
}
