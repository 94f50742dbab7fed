package index

import (
	"errors"
	"fmt"
)

var (
	// ErrCorrupt means that the file is not a valid index and must be rebuilt from the log. It is wrapped with the
	// file name and the reason.
	ErrCorrupt = errors.New("corrupt index")
	// ErrFull means that the index cannot take another entry. The caller should roll the segment.
	ErrFull = errors.New("index is full")
	// ErrClosed means that the index was closed.
	ErrClosed = errors.New("index is closed")
	// ErrReadOnly means that the index is sealed.
	ErrReadOnly = errors.New("index is sealed")

	errFault       = errors.New("fault in a memory-mapped page")
	errNotResident = errors.New("page is not in memory")
)

func corrupt(path string, format string, args ...any) error {
	return fmt.Errorf("%w: %s: %s", ErrCorrupt, path, fmt.Sprintf(format, args...))
}
