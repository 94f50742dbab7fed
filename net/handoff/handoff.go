// Package handoff wakes each goroutine once, after the caller has released its locks.
//
// A woken thread often takes the core of the thread that woke it. So a goroutine opens a [Scope] around its work, and [Notify]
// only records the goroutines that get work meanwhile. They are woken when the scope ends.
//
// # Invariants
//
//   - Each Notify leads to a later Wake.
//   - A goroutine does not wait for I/O or for another goroutine while its scope is open, because that one may be waiting
//     for the wake-up. It may take locks.
//
// # Goroutines
//
// Any goroutine may call Notify. A Scope belongs to the goroutine that has opened it, and locks that goroutine to its thread,
// whose ID is how Notify finds the scope.
package handoff

import (
	"runtime"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// Target is a goroutine that sleeps until it gets work.
type Target interface {
	// Wake wakes the goroutine. It must not block.
	Wake()
}

// Scope collects the targets that one goroutine notifies. The nil Scope is valid and collects nothing.
type Scope struct {
	thread  atomic.Int32 // ID of the owner's thread; 0 if the scope is free
	targets []Target
	_       [32]byte // fills the cache line
}

// scopes is indexed by thread ID.
var scopes [512]Scope

func scopeOfCaller() (s *Scope, thread int32) {
	thread = int32(unix.Gettid())
	return &scopes[int(thread)%len(scopes)], thread
}

// Begin opens a scope, which the caller must end with Wake. It returns nil if the caller has a scope already, or, rarely,
// if another thread uses its place.
func Begin() *Scope {
	runtime.LockOSThread()
	s, thread := scopeOfCaller()
	if !s.thread.CompareAndSwap(0, thread) {
		runtime.UnlockOSThread()
		return nil
	}
	return s
}

// Notify wakes t, or leaves that to the end of the caller's scope. It does not look for duplicates, so a target should call
// it only for the first piece of pending work.
func Notify(t Target) {
	// A goroutine without a scope may move to another thread at any time, and a goroutine with one may take its place.
	runtime.LockOSThread()
	s, thread := scopeOfCaller()
	deferred := s.thread.Load() == thread
	runtime.UnlockOSThread()
	if deferred {
		s.targets = append(s.targets, t)
	} else {
		t.Wake()
	}
}

// Wake ends the scope and wakes its targets.
func (s *Scope) Wake() {
	if s == nil {
		return
	}
	for i := 0; i < len(s.targets); i++ { // a Wake may notify further targets
		s.targets[i].Wake()
	}
	clear(s.targets)
	s.targets = s.targets[:0]
	s.thread.Store(0)
	runtime.UnlockOSThread()
}
