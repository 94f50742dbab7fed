package index

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"sort"
	"strings"
)

const (
	txnEntry   = 34
	txnVersion = 0
)

// AbortedTxn is one aborted transaction.
type AbortedTxn struct {
	ProducerID       int64
	FirstOffset      int64 // of the transaction's first record
	LastOffset       int64 // of its abort marker
	LastStableOffset int64 // of the log once this transaction was aborted
}

// Txns is the content of a .txnindex file: the transactions whose abort marker is in one segment, in the order of the
// markers. Most segments have none, and no file. Unlike the other indexes it is not a hint, because a reader that
// misses an entry takes aborted records for committed ones. The caller therefore writes the file, and decides when.
type Txns []AbortedTxn

// ReadTxns reads the transaction index of the segment that begins at baseOffset. A missing file is an empty index. The
// error wraps ErrCorrupt unless the file holds whole entries of version 0 whose markers rise from baseOffset on.
func ReadTxns(path string, baseOffset int64) (Txns, error) {
	b, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("read transaction index: %w", err)
	case len(b)%txnEntry != 0:
		return nil, corrupt(path, "size %d is not a multiple of %d", len(b), txnEntry)
	}
	x := make(Txns, 0, len(b)/txnEntry)
	for last := baseOffset - 1; len(b) > 0; b = b[txnEntry:] {
		if v := int16(binary.BigEndian.Uint16(b)); v != txnVersion {
			return nil, corrupt(path, "entry %d: unknown version %d", len(x), v)
		}
		field := func(pos int) int64 { return int64(binary.BigEndian.Uint64(b[pos:])) }
		t := AbortedTxn{ProducerID: field(2), FirstOffset: field(10), LastOffset: field(18), LastStableOffset: field(26)}
		// A power loss can leave an entry of zeros, which would pass the other checks in the first segment.
		if t.LastOffset <= last || t.FirstOffset > t.LastOffset || t == (AbortedTxn{}) {
			return nil, corrupt(path, "entry %d: offsets %d to %d after %d", len(x), t.FirstOffset, t.LastOffset, last)
		}
		x, last = append(x, t), t.LastOffset
	}
	return x, nil
}

// TxnChecksumSuffix takes the place of ".txnindex" in the name of the file with an index's Checksum. Kafka's format has no room
// for one, and Kafka ignores the file. An empty index needs neither file, and each of the two shows the loss of the other.
const TxnChecksumSuffix = ".txnsum"

// ErrNoChecksum means that a transaction index is well-formed, but has no checksum file. Kafka may have written it.
var ErrNoChecksum = errors.New("the transaction index has no checksum")

// ReadCheckedTxns is ReadTxns, and compares the index with its checksum file. With ErrNoChecksum it also returns the entries.
func ReadCheckedTxns(path string, baseOffset int64) (Txns, error) {
	x, err := ReadTxns(path, baseOffset)
	if err != nil {
		return nil, err
	}
	sum, err := os.ReadFile(strings.TrimSuffix(path, ".txnindex") + TxnChecksumSuffix)
	switch {
	case errors.Is(err, fs.ErrNotExist) && len(x) == 0:
		return nil, nil
	case errors.Is(err, fs.ErrNotExist):
		return x, ErrNoChecksum
	case err != nil:
		return nil, fmt.Errorf("read the checksum of a transaction index: %w", err)
	case !bytes.Equal(sum, x.Checksum()):
		return nil, corrupt(path, "its %d entries do not match the %s file", len(x), TxnChecksumSuffix)
	}
	return x, nil
}

// Checksum returns the content of the checksum file: the number of entries, and the CRC-32C of the index.
func (x Txns) Checksum() []byte {
	return fmt.Appendf(nil, "%d %08x\n", len(x), crc32.Checksum(x.Encode(), crc32.MakeTable(crc32.Castagnoli)))
}

// Encode returns the content of the file.
func (x Txns) Encode() []byte {
	b := make([]byte, 0, len(x)*txnEntry)
	for _, t := range x {
		b = appendTxn(b, t)
	}
	return b
}

func appendTxn(b []byte, t AbortedTxn) []byte {
	b = binary.BigEndian.AppendUint16(b, txnVersion)
	b = binary.BigEndian.AppendUint64(b, uint64(t.ProducerID))
	b = binary.BigEndian.AppendUint64(b, uint64(t.FirstOffset))
	b = binary.BigEndian.AppendUint64(b, uint64(t.LastOffset))
	return binary.BigEndian.AppendUint64(b, uint64(t.LastStableOffset))
}

// EndOffset returns the offset after the last abort marker, or 0 if x is empty.
func (x Txns) EndOffset() int64 {
	if len(x) == 0 {
		return 0
	}
	return x[len(x)-1].LastOffset + 1
}

// Below returns the transactions whose abort marker is below offset. The result shares memory with x.
func (x Txns) Below(offset int64) Txns {
	n := sort.Search(len(x), func(i int) bool { return x[i].LastOffset >= offset })
	return x[:n:n]
}

// Collect appends to dst the transactions that a reader of the offsets in [fetchOffset, upperBound) must know about.
// complete reports that no later segment can have another one.
func (x Txns) Collect(dst []AbortedTxn, fetchOffset, upperBound int64) (found []AbortedTxn, complete bool) {
	for _, t := range x[len(x.Below(fetchOffset)):] {
		if t.FirstOffset < upperBound {
			dst = append(dst, t)
		}
		if t.LastStableOffset >= upperBound {
			return dst, true
		}
	}
	return dst, false
}
