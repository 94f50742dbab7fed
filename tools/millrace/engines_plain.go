//go:build !uring || !linux

package main

// engines lists the I/O engines of this build. io_uring needs -tags=uring -ldflags=-checklinkname=0.
const engines = "pwritev2"
