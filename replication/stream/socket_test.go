package stream

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"testing"

	"millrace/net/peer"
	"millrace/segment"
)

func TestTryFlushKeepsWhatAFullSocketDoesNotTake(t *testing.T) {
	accepted := make(chan net.Conn)
	c := must(net.Dial("tcp", listen(t, func(c net.Conn) { accepted <- c })))
	other := <-accepted
	defer other.Close()
	s := must(newSocket(&peer.Conn{Conn: c, TCP: c.(*net.TCPConn)}, new(counters)))
	defer s.close()

	var sent []byte
	var out output
	random, piece := rand.NewChaCha8([32]byte{}), make([]byte, smallBytes-1)
	add := func() {
		_, _ = random.Read(piece) // which overwrites the previous piece, as the reuse of a slab does
		out.ranges, sent = append(out.ranges, segment.Range{Mem: piece, Len: len(piece)}), append(sent, piece...)
	}
	for done := true; done; done = must(s.tryFlush(&out)) {
		add()
	}
	add()
	received := make(chan []byte)
	go func() { received <- must(io.ReadAll(io.LimitReader(other, int64(len(sent))))) }()
	if err := s.finishFlush(); err != nil {
		t.Fatal(err)
	}
	if err := s.flush(&out); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(<-received, sent) {
		t.Error("the bytes that have arrived differ from those that were sent")
	}
}
