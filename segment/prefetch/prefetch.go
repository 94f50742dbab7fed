package prefetch

import "unsafe"

// Object prefetches *p. p may be nil.
func Object[T any](p *T) { memory(unsafe.Pointer(p), unsafe.Sizeof(*p)) }
