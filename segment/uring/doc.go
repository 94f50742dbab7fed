// Package uring writes to files asynchronously, through an [Engine]. Many operations ([Op]) can be in flight, and the
// goroutine that owns the engine collects their completions.
//
// There are two implementations of Engine. The io_uring engine (build tag uring, ring_linux.go) submits all queued
// operations with one io_uring_enter call. The fallback (pwrite.go) calls pwritev2 from a pool of goroutines. It is
// used where io_uring is forbidden or not built in, and as the reference in tests. [New] chooses at startup. The
// io_uring engine uses the library giouring, which needs the linker flag -checklinkname=0. The build tag exists so that a
// plain go build, without that flag, still gives a program that works.
//
// One goroutine calls Start, Queue, Wait and Close. The io_uring engine locks that goroutine to its OS thread while
// operations are in flight. Any goroutine may call Wake. An Op belongs to the engine from Queue until Wait returns it. The engine
// keeps the Op reachable, and the caller must not move, change or unmap the memory that its iovecs point to.
//
// A write completes only when all of its bytes are written. The engine continues a short write from an aligned
// position, so that the continuation is valid for files opened with O_DIRECT.
//
// The giouring library has bugs that corrupt data. ring_linux.go lists the rules that avoid them.
package uring
