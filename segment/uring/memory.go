package uring

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// Iovec returns the iovec for b, which must not be empty. b must stay valid until the operation completes, so it must
// be mapped memory or a heap object that is kept reachable.
func Iovec(b []byte) unix.Iovec {
	return unix.Iovec{Base: &b[0], Len: uint64(len(b))}
}

// addBase returns the pointer n bytes after p. It advances the Base of an iovec after a partial transfer.
func addBase(p *byte, n int) *byte { return (*byte)(unsafe.Add(unsafe.Pointer(p), n)) }
