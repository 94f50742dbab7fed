//go:build uring && linux

package main

// engines lists the I/O engines of this build.
const engines = "ring, pwritev2"
