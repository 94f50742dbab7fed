// Package manifest is the format of the clean-shutdown manifest, .millrace_stopped. The file lists the state of each
// log when its log dir was closed, so that the next startup can open the logs without reading them.
//
//	"MRSTOP" | version uint16 | ID [16] | number of logs uint32
//	for each log: length uint32 | varints, see Entry.append
//	CRC-32C of all of the above, uint32
//
// Fixed-size integers are big-endian. The ID is repeated in the log dir's clean-shutdown marker, and the manifest counts
// only if the two match.
//
// The current version is 3. Version 2 lacks the last varint of each log, Entry.PlainFrom, and is still read. Version 1 has
// the layout of version 2, but is not read, because it may list logs that cannot be opened from a manifest: those with
// aborted transactions in the last segment, and those whose message format had not been checked.
//
// The package has no state, and any goroutine may call it.
package manifest

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"

	"github.com/twmb/franz-go/pkg/kbin"

	"millrace/segment/epoch"
)

const (
	magic         = "MRSTOP"
	version       = 3
	oldestVersion = 2 // the oldest version that is still read

	// The positions of the header's fields after the magic, and the header's size.
	versionAt   = len(magic)
	idAt        = versionAt + 2
	countAt     = idAt + 16
	headerBytes = countAt + 4

	lengthBytes = 4 // the length before each entry
	crcBytes    = 4
)

// ErrCorrupt means that a file is not a valid manifest.
var ErrCorrupt = errors.New("corrupt manifest")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Entry is the state of a log when it was closed. Startup uses an entry only if the two modification times and the
// segment sizes still match the files.
type Entry struct {
	Topic           string
	Partition       int32
	TopicID         [16]byte
	DirMtimeNs      int64 // modification time of the directory at shutdown
	MetadataMtimeNs int64 // modification time of partition.metadata when it was last read or written
	Epochs          []epoch.Entry
	Producers       []byte // producer snapshot at the log end offset; empty if there are no producers and no aborts
	Segments        []Segment
	// PlainFrom is an offset at and above which the log has no empty batch and no batch.ResetMarker, so that a fetch
	// need not look for them there.
	PlainFrom int64

	// The remaining fields describe the last segment.
	NextOffset int64 // one past its last offset
	// FirstTimestamp is the largest timestamp of its first batch, and MaxTimestamp the largest of all its batches.
	// MaxTimestampAt is the last offset of the batch that has MaxTimestamp. Each is -1 if there is none.
	FirstTimestamp, MaxTimestamp, MaxTimestampAt int64
}

// Segment describes one segment of a log.
type Segment struct{ BaseOffset, Size int64 }

// Encode returns the content of a manifest with the given ID.
func Encode(id [16]byte, logs []*Entry) []byte {
	be := binary.BigEndian
	b := be.AppendUint16([]byte(magic), version)
	b = be.AppendUint32(append(b, id[:]...), uint32(len(logs)))
	for _, entry := range logs {
		at := len(b)
		b = entry.append(append(b, 0, 0, 0, 0)) // the zeros are room for the length
		be.PutUint32(b[at:], uint32(len(b)-at-lengthBytes))
	}
	return be.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// append appends the encoding of the entry to b. Numbers are signed varints. A string or a list follows its length.
func (entry *Entry) append(b []byte) []byte {
	put := func(values ...int64) {
		for _, v := range values {
			b = binary.AppendVarint(b, v)
		}
	}
	put(int64(len(entry.Topic)))
	b = append(b, entry.Topic...)
	put(int64(entry.Partition))
	b = append(b, entry.TopicID[:]...)
	const unusedField = -1
	put(entry.DirMtimeNs, entry.MetadataMtimeNs, entry.NextOffset, entry.FirstTimestamp, entry.MaxTimestamp,
		entry.MaxTimestampAt, unusedField, int64(len(entry.Epochs)))
	for _, e := range entry.Epochs {
		put(int64(e.Epoch), e.StartOffset)
	}
	put(int64(len(entry.Segments)))
	for _, seg := range entry.Segments {
		put(seg.BaseOffset, seg.Size)
	}
	put(int64(len(entry.Producers)))
	return binary.AppendVarint(append(b, entry.Producers...), entry.PlainFrom)
}

// ReadFile reads a manifest. The error for an invalid file wraps ErrCorrupt. The error for an unknown version does not.
func ReadFile(path string) (id [16]byte, logs []*Entry, err error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return id, nil, err
	}
	if logs, err = decode(b); err != nil {
		return id, nil, fmt.Errorf("%s: %w", path, err)
	}
	return [16]byte(b[idAt:]), logs, nil
}

// decode checks the header and the CRC of a whole manifest, and returns its entries.
func decode(b []byte) (logs []*Entry, err error) {
	be := binary.BigEndian
	if len(b) < headerBytes+crcBytes || !bytes.HasPrefix(b, []byte(magic)) {
		return nil, fmt.Errorf("%w: %d bytes", ErrCorrupt, len(b))
	}
	if v := be.Uint16(b[versionAt:]); v < oldestVersion || v > version {
		return nil, fmt.Errorf("unsupported version %d", v)
	}
	crcAt := len(b) - crcBytes
	if want, got := be.Uint32(b[crcAt:]), crc32.Checksum(b[:crcAt], castagnoli); want != got {
		return nil, fmt.Errorf("%w: stored CRC %#x, computed %#x", ErrCorrupt, want, got)
	}
	n := be.Uint32(b[countAt:]) // the number of logs
	for b = b[headerBytes:crcAt]; len(b) > 0; {
		if len(b) < lengthBytes || be.Uint32(b) > uint32(len(b)-lengthBytes) {
			return nil, fmt.Errorf("%w: entry %d", ErrCorrupt, len(logs))
		}
		size := int(be.Uint32(b))
		entry, ok := decodeEntry(b[lengthBytes : lengthBytes+size])
		if !ok {
			return nil, fmt.Errorf("%w: entry %d", ErrCorrupt, len(logs))
		}
		logs = append(logs, entry)
		b = b[lengthBytes+size:]
	}
	if len(logs) != int(n) {
		return nil, fmt.Errorf("%w: found %d entries, expected %d", ErrCorrupt, len(logs), n)
	}
	return logs, nil
}

// decodeEntry decodes the result of Entry.append, and reports whether the entry is valid.
func decodeEntry(b []byte) (*Entry, bool) {
	r := kbin.Reader{Src: b}
	entry := &Entry{}
	entry.Topic = string(r.Span(int(r.Varlong())))
	entry.Partition = int32(r.Varlong())
	entry.TopicID = r.Uuid()
	entry.DirMtimeNs = r.Varlong()
	entry.MetadataMtimeNs = r.Varlong()
	entry.NextOffset = r.Varlong()
	entry.FirstTimestamp = r.Varlong()
	entry.MaxTimestamp = r.Varlong()
	entry.MaxTimestampAt = r.Varlong()
	r.Varlong() // unused, and written as -1
	for range r.VarintArrayLen() {
		entry.Epochs = append(entry.Epochs, epoch.Entry{Epoch: int32(r.Varlong()), StartOffset: r.Varlong()})
	}
	for range r.VarintArrayLen() {
		entry.Segments = append(entry.Segments, Segment{BaseOffset: r.Varlong(), Size: r.Varlong()})
	}
	entry.Producers = r.Span(int(r.Varlong()))
	entry.PlainFrom = entry.NextOffset // version 2 lacks the field; the log end is always a safe value
	if len(r.Src) > 0 {
		entry.PlainFrom = r.Varlong()
	}
	// A valid entry fills b exactly, and has at least one segment. The base offsets ascend, and none lies above NextOffset.
	ok := r.Ok() && len(r.Src) == 0 && len(entry.Segments) > 0
	for i, seg := range entry.Segments {
		ascends := i == 0 || seg.BaseOffset > entry.Segments[i-1].BaseOffset
		ok = ok && seg.BaseOffset >= 0 && seg.Size >= 0 && ascends
	}
	return entry, ok && entry.NextOffset >= entry.Segments[len(entry.Segments)-1].BaseOffset
}
