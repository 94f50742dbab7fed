package prefetch

import "unsafe"

//go:noescape
func memory(p unsafe.Pointer, n uintptr)
