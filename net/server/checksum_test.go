package server

import (
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestChecksumsOfArrivedBlocksAreJoined(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	b := &buffer{b: make([]byte, 10*sumBlock+77)}
	for i := range b.b {
		b.b[i] = byte(r.Uint32())
	}
	for fill := 0; fill < len(b.b); fill += r.IntN(3 * sumBlock) {
		b.sum(fill)
	}
	if len(b.sums) == 0 {
		t.Fatal("nothing is summed")
	}
	for range 2000 {
		from := r.IntN(len(b.b))
		to := from + r.IntN(len(b.b)-from+1)
		if got, want := b.crc32c(from, to), crc32.Checksum(b.b[from:to], castagnoli); got != want {
			t.Fatalf("bytes %d to %d: %08x, want %08x", from, to, got, want)
		}
	}
}

func TestBlockChecksumsAreSkippedAfterARequestOfSmallBatches(t *testing.T) {
	const small, large = 16 << 10, 1 << 20
	summed := make(chan bool, 1)
	s := startServer(t, Options{Handler: handlerFunc(func(r *Request) {
		for part := range slices.Chunk(r.Body, int(r.Header.CorrelationID)) {
			if r.CRC32C(part) != crc32.Checksum(part, castagnoli) {
				t.Errorf("wrong checksum of %d bytes", len(part))
			}
		}
		summed <- len(r.frame.sums) > 0
		r.ReplyNothing()
	})})
	c := dial(t, s)
	for i, step := range []struct {
		batchBytes int32
		summed     bool
	}{{small, true}, {small, false}, {large, false}, {large, true}} {
		if _, err := c.Write(requestFrame(0, step.batchBytes, make([]byte, large))); err != nil {
			t.Fatal(err)
		}
		if got := <-summed; got != step.summed {
			t.Errorf("request %d was checksummed on arrival: %v", i, got)
		}
	}
}

// A frame comes in pieces, into buffers that grow and were used before; its checksums are those of its own bytes.
func TestRequestsKnowTheirChecksums(t *testing.T) {
	type sums struct{ got, want uint32 }
	seen := make(chan sums, 1)
	s := startServer(t, Options{Handler: handlerFunc(func(r *Request) {
		part := r.Body[len(r.Body)/5 : len(r.Body)/2]
		seen <- sums{r.CRC32C(part), crc32.Checksum(part, castagnoli)}
		r.ReplyNothing()
	})})
	c := dial(t, s)
	r := rand.New(rand.NewPCG(3, 4))
	for i, size := range []int{100, 5000, 3 << 20, 60 << 10, 1 << 20, 2 << 20, 70_000} {
		body := make([]byte, size)
		for j := range body {
			body[j] = byte(r.Uint32())
		}
		if _, err := c.Write(requestFrame(0, int32(i), body)); err != nil {
			t.Fatal(err)
		}
		if x := <-seen; x.got != x.want {
			t.Errorf("request %d of %d bytes: %08x, want %08x", i, size, x.got, x.want)
		}
	}
}
