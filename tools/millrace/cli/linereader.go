package cli

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"time"

	"millrace/net/wait"
)

const (
	readBytes = 256 << 10
	// maxLineBytes bounds the memory that input without delimiters can take. It leaves room for a record as JSON.
	maxLineBytes = 2 * maxBatchBytes
)

// lineReader splits its input at a delimiter. Unlike bufio.Scanner, it can be interrupted while it waits for input, and
// it never returns a line that an error has cut short.
type lineReader struct {
	ctx       context.Context
	in        io.Reader
	delimiter []byte // nil makes the whole input one line
	onRead    func(total int64)

	buf    []byte
	unread []byte    // the part of buf that has not been returned
	total  int64     // bytes read
	readAt time.Time // of the latest read, which spares the clock a call for each line
	err    error     // of the latest read
}

func newLineReader(ctx context.Context, in io.Reader, delimiter []byte, onRead func(total int64)) *lineReader {
	return &lineReader{ctx: ctx, in: in, delimiter: delimiter, onRead: onRead, buf: make([]byte, readBytes)}
}

// next returns a line without its delimiter, or io.EOF. The line is valid until the next call.
func (r *lineReader) next() ([]byte, error) {
	for searched := 0; ; r.fill() {
		if i := bytes.Index(r.unread[searched:], r.delimiter); i >= 0 && r.delimiter != nil {
			line := r.unread[:searched+i]
			r.unread = r.unread[searched+i+len(r.delimiter):]
			return line, nil
		}
		if r.err == io.EOF && len(r.unread) > 0 {
			line := r.unread
			r.unread = nil
			return line, nil
		}
		if r.err != nil {
			return nil, r.err
		}
		searched = max(0, len(r.unread)-len(r.delimiter))
	}
}

// fill reads once, and appends to unread.
func (r *lineReader) fill() {
	kept := len(r.unread)
	if kept >= maxLineBytes {
		r.err = fmt.Errorf("it is longer than %s; check --delimiter", size(maxLineBytes))
		return
	}
	if kept == len(r.buf) {
		r.buf = make([]byte, 2*kept)
	}
	if cap(r.unread) != len(r.buf) { // otherwise unread is already at the front
		copy(r.buf, r.unread)
	}
	r.unread = r.buf[:kept]

	free := r.buf[kept:]
	n, err := wait.Result(r.ctx, func(done func(int, error)) { go func() { done(r.in.Read(free)) }() })
	r.unread, r.err = r.buf[:kept+n], err
	r.total, r.readAt = r.total+int64(n), time.Now()
	r.onRead(r.total)
	// Ctrl-C also ends the program that writes to the pipe, so an end of input after it is not the end of a line.
	if err := r.ctx.Err(); err != nil {
		r.err = err
	}
}
