package main

import (
	"bytes"
	"fmt"
	"io"
	"sync/atomic"
	"time"
)

// logQueue is a log writer that never blocks. If the reader of stderr stalls, a blocking write would stall the
// goroutine that logs, and with it that goroutine's clients. Lines that do not fit in the queue are dropped and
// counted.
type logQueue struct {
	lines chan []byte
	lost  atomic.Int64
	gap   string // format of the line that reports dropped lines
	idle  chan chan struct{}
}

// maxQueuedLines is the capacity of a logQueue.
const maxQueuedLines = 4096

func newLogQueue(to io.Writer, asJSON bool) *logQueue {
	q := &logQueue{lines: make(chan []byte, maxQueuedLines), idle: make(chan chan struct{})}
	q.gap = "level=WARN msg=\"dropped log lines because stderr was not read fast enough\" lines=%d\n"
	if asJSON {
		q.gap = `{"level":"WARN","msg":"dropped log lines because stderr was not read fast enough","lines":%d}` + "\n"
	}
	go q.run(to)
	return q
}

// Write queues one line. It never blocks and never fails.
func (q *logQueue) Write(line []byte) (int, error) {
	select {
	case q.lines <- bytes.Clone(line):
	default:
		q.lost.Add(1)
	}
	return len(line), nil
}

func (q *logQueue) run(to io.Writer) {
	for {
		select {
		case line := <-q.lines:
			q.write(to, line)
		case done := <-q.idle:
			for len(q.lines) > 0 {
				q.write(to, <-q.lines)
			}
			close(done)
		}
	}
}

func (q *logQueue) write(to io.Writer, line []byte) {
	_, _ = to.Write(line)
	if n := q.lost.Swap(0); n > 0 {
		_, _ = fmt.Fprintf(to, q.gap, n)
	}
}

// flush waits up to a second for the queued lines to be written. It is called before the process exits.
func (q *logQueue) flush() {
	end := time.NewTimer(time.Second)
	defer end.Stop()
	done := make(chan struct{})
	select {
	case q.idle <- done:
	case <-end.C:
		return
	}
	select {
	case <-done:
	case <-end.C:
	}
}
