package slab

import "golang.org/x/sys/unix"

// prefaultedChunks is how many chunks are kept ready while the cache grows.
const prefaultedChunks = 4

// prefaulter maps memory ahead of its use. While the cache grows, every append goes to fresh memory, and an event loop
// would otherwise wait for the kernel to clear each page. Guarded by Pool.mu.
type prefaulter struct {
	ready   []mapping
	running bool
	used    bool // since the last Trim
}

// takePrefaulted returns a chunk's memory if some is ready, and has more prepared. p.mu must be held.
func (p *Pool) takePrefaulted() (m mapping, ok bool) {
	f := &p.prefaulter
	f.used = true
	if n := len(f.ready); n > 0 {
		m, ok, f.ready = f.ready[n-1], true, f.ready[:n-1]
	}
	if !f.running && len(f.ready) <= prefaultedChunks/2 {
		f.running = true
		go p.prefault()
	}
	return m, ok
}

// prefault runs until enough chunks are ready.
func (p *Pool) prefault() {
	for more := true; more; {
		m, ok := newMapping(true)
		if ok {
			_ = unix.Madvise(m.mem, unix.MADV_POPULATE_WRITE) // before Linux 5.14 the first append faults the pages in
		}
		p.mu.Lock()
		f := &p.prefaulter
		if ok && p.closed {
			m.unmap()
		} else if ok {
			f.ready = append(f.ready, m)
		}
		more = ok && !p.closed && len(f.ready) < prefaultedChunks
		f.running = more
		p.mu.Unlock()
	}
}

// trim returns the ready memory if none was taken since the last call.
func (f *prefaulter) trim() (unused []mapping) {
	if !f.used {
		unused, f.ready = f.ready, nil
	}
	f.used = false
	return unused
}
