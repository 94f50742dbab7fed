package index

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"sync"
)

const scanBytes = 60 << 10 // a multiple of both entry sizes

var scanBuffers = sync.Pool{New: func() any { b := make([]byte, scanBytes); return &b }}

// scan reads the entries of f, passes each to check, and publishes their count. The first zero entry is the end, and
// only zeros may follow it; if truncate is set they are removed. scan reads with pread, so a bad sector is an error and
// not a memory fault.
func (x *file) scan(f *os.File, truncate bool, check func(i int, e []byte) error) error {
	fi, err := f.Stat()
	if err != nil {
		return fmt.Errorf("open index: %w", err)
	}
	if fi.Size()%int64(x.entry) != 0 {
		return corrupt(x.path, "size %d is not a multiple of %d", fi.Size(), x.entry)
	}
	buf := scanBuffers.Get().(*[]byte)
	defer scanBuffers.Put(buf)
	var zero entryBytes
	n, end := 0, false
	for at := int64(0); at < fi.Size(); {
		b := (*buf)[:min(scanBytes, fi.Size()-at)]
		if _, err := f.ReadAt(b, at); err != nil {
			if err == io.EOF {
				err = io.ErrUnexpectedEOF
			}
			return fmt.Errorf("read index %s at %d: %w", x.path, at, err)
		}
		for e := b; len(e) > 0; e = e[x.entry:] {
			switch {
			case bytes.Equal(e[:x.entry], zero[:x.entry]):
				end = true
			case end:
				return corrupt(x.path, "entry %d is zero but a later entry is not", n)
			default:
				if err := check(n, e[:x.entry]); err != nil {
					return err
				}
				n++
			}
		}
		at += int64(len(b))
	}
	if end && truncate {
		if err := f.Truncate(int64(n * x.entry)); err != nil {
			return fmt.Errorf("truncate index: %w", err)
		}
	}
	x.id, x.size, x.max = idOf(fi), n*x.entry, n
	x.buffer.stored = x.size
	x.count.Store(int64(n))
	return nil
}
