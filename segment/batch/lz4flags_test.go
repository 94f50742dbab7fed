package batch

import (
	"bytes"
	"testing"

	"github.com/pierrec/lz4/v4"
)

// Java's consumers do not read frames whose blocks need each other, so Apache Kafka refuses them.
func TestLZ4FramesAreThoseThatJavaReads(t *testing.T) {
	var frame bytes.Buffer
	w := lz4.NewWriter(&frame)
	if _, err := w.Write([]byte("records")); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	b := frame.Bytes()
	if !hasCodecHeader(LZ4, b) {
		t.Error("a frame of independent blocks is refused")
	}
	b[4] &^= 0x20
	if hasCodecHeader(LZ4, b) || hasCodecHeader(LZ4, b[:4]) {
		t.Error("a frame that Java does not read is accepted")
	}
}
