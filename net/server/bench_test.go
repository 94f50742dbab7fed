package server

import (
	"bufio"
	"os"
	"sync"
	"testing"
	"time"
)

// benchPipeline sends b.N requests with depth in flight over each of conns connections
// and reads responses of size bytes.
func benchPipeline(b *testing.B, s *Server, conns, depth int, frame []byte, size int) {
	b.SetBytes(int64(max(size, len(frame))))
	b.ReportAllocs()
	b.ResetTimer()
	var wg sync.WaitGroup
	for range conns {
		c := dial(b, s)
		_ = c.SetDeadline(time.Time{})
		n := b.N/conns + 1
		tokens := make(chan struct{}, depth)
		wg.Add(2)
		go func() {
			defer wg.Done()
			w := bufio.NewWriterSize(c, 256<<10)
			for range n {
				select {
				case tokens <- struct{}{}:
				default:
					_ = w.Flush()
					tokens <- struct{}{}
				}
				_, _ = w.Write(frame)
			}
			_ = w.Flush()
		}()
		go func() {
			defer wg.Done()
			r := bufio.NewReaderSize(c, 256<<10)
			for range n {
				if _, err := r.Discard(size); err != nil {
					b.Error(err)
					return
				}
				<-tokens
			}
		}()
	}
	wg.Wait()
}

func BenchmarkEcho4KiB(b *testing.B) {
	head := frameOf(1, make([]byte, 4096))[:8]
	s := startServer(b, Options{Handler: handlerFunc(func(r *Request) {
		body := getBuffer(len(r.Body))
		r.Reply(Part{Bytes: head}, Part{Bytes: body.b[:copy(body.b, r.Body)], Ref: body})
	})})
	benchPipeline(b, s, 4, 32, requestFrame(0, 1, make([]byte, 4096)), 8+4096)
}

func BenchmarkAckFromAnotherGoroutine4KiB(b *testing.B) {
	ack := frameOf(1, nil)
	in := make(chan *Request, 4096)
	go func() {
		for r := range in {
			r.ReplyBytes(ack, nil)
		}
	}()
	s := startServer(b, Options{Handler: handlerFunc(func(r *Request) { in <- r })})
	benchPipeline(b, s, 4, 64, requestFrame(0, 1, make([]byte, 4096)), 8)
}

func BenchmarkProduce1MiB(b *testing.B) {
	ack := frameOf(1, nil)
	s := startServer(b, Options{Handler: handlerFunc(func(r *Request) { r.ReplyBytes(ack, nil) })})
	benchPipeline(b, s, 4, 4, requestFrame(0, 1, make([]byte, 1<<20)), 8)
}

func BenchmarkSendfile256KiB(b *testing.B) {
	const n = 256 << 10
	f := patternFile(b, 16<<20)
	fd := int(f.Fd())
	head := frameOf(1, make([]byte, n))[:8]
	s := startServer(b, Options{Handler: handlerFunc(func(r *Request) {
		r.Reply(Part{Bytes: head}, Part{Fd: fd, Off: 1 << 20, Len: n})
	})})
	benchPipeline(b, s, 4, 4, requestFrame(0, 1, nil), 8+n)
}

// benchFetch answers each request with 1 MiB in parts of partBytes, from a source that exceeds the CPU cache.
func benchFetch(b *testing.B, partBytes int, fromFile bool) {
	const size, sourceBytes = 1 << 20, 128 << 20
	f := patternFile(b, sourceBytes)
	memory, err := os.ReadFile(f.Name())
	if err != nil {
		b.Fatal(err)
	}
	fd, at := int(f.Fd()), 0
	parts := []Part{{Bytes: frameOf(1, make([]byte, size))[:8]}}
	s := startServer(b, Options{Loops: 1, Handler: handlerFunc(func(r *Request) {
		parts = parts[:1]
		for range size / partBytes {
			if fromFile {
				parts = append(parts, Part{Fd: fd, Off: int64(at), Len: partBytes})
			} else {
				parts = append(parts, Part{Bytes: memory[at : at+partBytes : at+partBytes]})
			}
			at = (at + partBytes) % sourceBytes
		}
		r.Reply(parts...)
	})})
	benchPipeline(b, s, 1, 2, requestFrame(0, 1, nil), 8+size)
}

func BenchmarkFetch1MiB(b *testing.B) {
	b.Run("Memory", func(b *testing.B) { benchFetch(b, 1<<20, false) })
	b.Run("MemoryIn8KiBParts", func(b *testing.B) { benchFetch(b, 8<<10, false) })
	b.Run("File", func(b *testing.B) { benchFetch(b, 1<<20, true) })
}

func BenchmarkOverTLS(b *testing.B) {
	b.Run("Echo4KiB", BenchmarkEcho4KiB)
	b.Run("Produce1MiB", BenchmarkProduce1MiB)
	b.Run("File256KiB", BenchmarkSendfile256KiB)
	b.Run("Fetch1MiB", BenchmarkFetch1MiB)
}
