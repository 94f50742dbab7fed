package main

import (
	"net"
	"sync"
	"time"
)

const (
	delayedChunkBytes = 256 << 10
	// delayedChunks bounds the data in flight in one direction of a connection.
	delayedChunks = 256
)

// listenDelayed starts a proxy that delays the bytes of each direction. It does not limit their rate, and so leaves out the
// effect of a long round trip on TCP's window. Open connections outlive the listener.
func listenDelayed(addr, target string, delay time.Duration) (net.Listener, error) {
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, err
	}
	go func() {
		for in, err := listener.Accept(); err == nil; in, err = listener.Accept() {
			out, err := net.Dial("tcp", target)
			if err != nil {
				in.Close()
				continue
			}
			go forwardDelayed(in, out, delay)
			go forwardDelayed(out, in, delay)
		}
	}()
	return listener, nil
}

// delayedChunk is data that is on its way.
type delayedChunk struct {
	data [delayedChunkBytes]byte
	size int
	due  time.Time
}

var freeChunks = sync.Pool{New: func() any { return new(delayedChunk) }}

// forwardDelayed copies src to dst, and then closes dst.
func forwardDelayed(dst, src net.Conn, delay time.Duration) {
	defer dst.Close()
	inFlight := make(chan *delayedChunk, delayedChunks)
	go func() {
		defer close(inFlight)
		for err := error(nil); err == nil; {
			c := freeChunks.Get().(*delayedChunk)
			c.size, err = src.Read(c.data[:])
			c.due = time.Now().Add(delay)
			inFlight <- c
		}
	}()
	for c := range inFlight {
		time.Sleep(time.Until(c.due))
		if _, err := dst.Write(c.data[:c.size]); err != nil {
			src.Close() // ends the reader
		}
		freeChunks.Put(c)
	}
}
