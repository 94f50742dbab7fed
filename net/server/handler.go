package server

import (
	"context"
	"strings"
)

// Handler processes the requests that a Server receives.
type Handler interface {
	// Begin is called on the connection's event loop, once for each frame, in arrival order. It must not block. The
	// handler owns r until it calls exactly one of r's Reply methods or r.Fail, which it may do later and from any
	// goroutine. A panic in Begin ends the process.
	Begin(r *Request)
}

// Ref is a counted reference to the memory or file behind a Part. Release is called exactly once, when the bytes have
// been sent or the connection has closed. It is called on an event loop and must not block.
type Ref interface{ Release() }

// Part is one piece of a response: bytes, or a range of a file.
type Part struct {
	Bytes []byte // the bytes to send, if Fd is 0
	Fd    int    // the file descriptor to send from, or 0 if the part is in memory
	Off   int64  // the byte position in the file at which the range begins
	Len   int    // the length of the range, in bytes
	// Ref keeps the memory or the file alive, and is released once the part is sent. It may be nil. The Ref of a file range
	// should implement File, with which the server reads the range into the page cache before sending it.
	Ref Ref
}

// size returns the number of bytes that the part puts on the wire.
func (p *Part) size() int {
	if p.Fd != 0 {
		return p.Len
	}
	return len(p.Bytes)
}

// allocatedBytes returns the memory allocated just for this part, which counts against the output budget: the limit on the
// memory of unsent responses. The type of Ref tells who owns the bytes.
func (p *Part) allocatedBytes() int {
	if p.Fd != 0 {
		return 0
	}
	switch p.Ref.(type) {
	case pooled: // from PooledPart: the part keeps the whole buffer out of its pool
		return cap(p.Bytes)
	case nil, ReleaseFunc, *buffer: // built or copied for this response
		return len(p.Bytes)
	}
	// Any other Ref stands for a log's own buffer. Like a file, that buffer exists without the response too.
	return 0
}

// release releases the part's reference. Further calls do nothing.
func (p *Part) release() {
	if ref := p.Ref; ref != nil {
		p.Ref = nil
		ref.Release()
	}
	p.Bytes = nil
}

// Task is work that runs on a connection's event loop. It must not block.
type Task interface{ Run() }

// TaskFunc makes a function a Task.
type TaskFunc func()

func (f TaskFunc) Run() { f() }

// ReleaseFunc adapts a function to Ref without allocating. A part with such a Ref counts against the output budget.
type ReleaseFunc func()

func (f ReleaseFunc) Release() { f() }

// Client identifies the sender of a request. It remains valid after the reply.
type Client struct {
	ID   string // client.id, "" if absent; at most 256 bytes
	Host string // IP address without port
	Port uint16
	// Software and SoftwareVersion describe the client library. They come from ApiVersions, and are "" if absent.
	Software, SoftwareVersion string
	Listener                  *Listener
	ConnID                    uint64
	Principal                 Principal

	ctx context.Context // nil if the request has no connection
}

// Context returns a context that ends when the client has gone, so that work for it can stop.
func (c Client) Context() context.Context {
	if c.ctx == nil {
		return context.Background()
	}
	return c.ctx
}

// WithContext returns c with another context, for a request that did not arrive on the client's own connection.
func (c Client) WithContext(ctx context.Context) Client {
	c.ctx = ctx
	return c
}

// IsLibrdkafka reports whether a client's software name is that of librdkafka or of a library that is built on it.
func IsLibrdkafka(software string) bool {
	return strings.Contains(software, "rdkafka") || strings.HasPrefix(software, "confluent-kafka-")
}
