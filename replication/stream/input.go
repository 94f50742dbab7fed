package stream

import (
	"bufio"
	"io"
	"slices"
)

// inputBufferBytes is the size of the read buffer. Batches that are larger bypass it, and are read straight into their own.
const inputBufferBytes = 64 << 10

// input reads a connection of the replication stream. A record here is not a Kafka record, but the unit of the stream's wire
// format: a type byte, a length byte and that many further bytes. Some records are followed by Kafka batches.
type input struct {
	reader *bufio.Reader
	// midRecord is set from the first byte of a record until the next call of readRecord, and so also while the record's
	// batches are read. The socket's starvationMeter uses it: a read that has to wait within a record may be waiting for a
	// slow network, whereas a wait between records only means that the peer has nothing to send.
	midRecord bool
}

func (in *input) init(r io.Reader) { in.reader = bufio.NewReaderSize(r, inputBufferBytes) }

// readRecord reads the next record into r. The caller must then read its batches, if it has any.
func (in *input) readRecord(r *record) error {
	in.midRecord = false
	typ, err := in.reader.ReadByte()
	if err != nil {
		return err
	}
	in.midRecord = true
	length, err := in.reader.ReadByte()
	if err != nil {
		return err
	}
	body, err := in.next(int(length))
	if err != nil {
		return err
	}
	return r.parse(recordType(typ), body)
}

// next reads n bytes, at most inputBufferBytes, without copying them. They are valid until the next read.
func (in *input) next(n int) ([]byte, error) {
	b, err := in.reader.Peek(n)
	_, _ = in.reader.Discard(len(b)) // cannot fail after Peek
	return b, err
}

// hasRecord reports whether readRecord can return without a read from the connection.
func (in *input) hasRecord() bool {
	buffered, _ := in.reader.Peek(in.reader.Buffered()) // cannot fail
	const prefixBytes = 2                               // the type and the length
	return len(buffered) >= prefixBytes && len(buffered) >= prefixBytes+int(buffered[1])
}

// readBatches reads n bytes into a buffer that the caller must release. n must be positive. Above the size of pooled
// buffers it allocates only as the bytes arrive, so a peer cannot cause a large allocation by claiming a size.
func (in *input) readBatches(n int) (*buffer, error) {
	b := getBuffer(min(n, maxPooledBytes))
	have := 0 // the bytes read so far
	for {
		if _, err := io.ReadFull(in.reader, b.bytes[have:]); err != nil {
			b.Release()
			return nil, err
		}
		have = len(b.bytes)
		if have == n {
			return b, nil
		}
		more := min(n-have, have) // at most double the buffer
		b.bytes = slices.Grow(b.bytes, more)[:have+more]
	}
}
