package keyindex

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"slices"
	"sort"

	"millrace/segment"
)

const (
	version      = 1
	prefixBytes  = 16
	fenceBytes   = 12
	entryBytes   = 8
	blockEntries = 512

	// flagIncomplete means that a batch in the range could not be indexed, so the range must be scanned.
	flagIncomplete = 1
)

// errInvalid means that a file is corrupt, or was made for other records or another header.
var errInvalid = errors.New("the look-up file is invalid")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// span is the range of offsets [base, next) of a file.
type span struct{ base, next int64 }

func (s span) fileName() string {
	return fmt.Sprintf("%020d.%020d%s", s.base, s.next, fileSuffix)
}

// listSpans returns the spans of a log's files in ascending order, and apart from them those that overlap an earlier or
// larger one. A merge leaves such files for a moment, and for longer if the process dies.
func listSpans(log *segment.Log) (spans, overlapping []span, err error) {
	names, err := log.SideFiles().List("*" + fileSuffix)
	if errors.Is(err, fs.ErrNotExist) { // a log without records may have no directory yet
		return nil, nil, nil
	}
	var all []span
	for _, name := range names {
		var s span
		if _, err := fmt.Sscanf(name, "%d.%d", &s.base, &s.next); err == nil && s.base < s.next && s.fileName() == name {
			all = append(all, s)
		}
	}
	slices.SortFunc(all, func(a, b span) int { return cmp.Or(cmp.Compare(a.base, b.base), cmp.Compare(b.next, a.next)) })
	for _, s := range all {
		if len(spans) > 0 && s.base < spans[len(spans)-1].next {
			overlapping = append(overlapping, s)
		} else {
			spans = append(spans, s)
		}
	}
	return spans, overlapping, err
}

// Index names the index of one log.
type Index struct {
	Log     *segment.Log
	TopicID [16]byte
	Header  string // empty: none
}

func (x Index) identity(s span) uint32 {
	text := fmt.Appendf(nil, "%x %d %q %d %d %d", x.TopicID, x.Log.Partition(), x.Header, s.base, s.next, x.Log.EpochForOffset(s.next-1))
	return crc32.Checksum(text, castagnoli)
}

// encode returns the content of a file with sorted entries.
func encode(identity, flags uint32, entries []uint64) []byte {
	headBytes := headSize(len(entries))
	content := make([]byte, headBytes, headBytes+len(entries)*entryBytes)
	head := content[:0]
	for _, field := range []uint32{version, uint32(len(entries)), identity, flags} {
		head = binary.BigEndian.AppendUint32(head, field)
	}
	for block := range slices.Chunk(entries, blockEntries) {
		start := len(content)
		for _, e := range block {
			content = binary.BigEndian.AppendUint64(content, e)
		}
		head = binary.BigEndian.AppendUint64(head, block[0])
		head = binary.BigEndian.AppendUint32(head, crc32.Checksum(content[start:], castagnoli))
	}
	binary.BigEndian.PutUint32(content[len(head):], crc32.Checksum(head, castagnoli))
	return content
}

func blocksOf(count int) int { return (count + blockEntries - 1) / blockEntries }
func headSize(count int) int { return prefixBytes + blocksOf(count)*fenceBytes + crc32.Size }

// file is an open file whose head is valid.
type file struct {
	*os.File
	count      int
	incomplete bool
	fences     []byte
}

func (x Index) open(s span) (*file, error) {
	if s.next > x.Log.LogEndOffset() {
		return nil, errInvalid
	}
	handle, err := x.Log.SideFiles().Open(s.fileName())
	if err != nil {
		return nil, err
	}
	f := &file{File: handle}
	if err := f.readHead(x.identity(s)); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// Verify checks all checksums of a file. Only the log can tell whether the file describes its records.
func Verify(handle *os.File) error {
	f := &file{File: handle}
	prefix, err := f.read(0, prefixBytes)
	if err == nil {
		err = f.readHead(binary.BigEndian.Uint32(prefix[8:]))
	}
	var block []uint64
	for i := 0; err == nil && i < blocksOf(f.count); i++ {
		block, err = f.appendBlock(block[:0], i)
	}
	return err
}

func (f *file) readHead(identity uint32) error {
	prefix, err := f.read(0, prefixBytes)
	if err != nil {
		return err
	}
	field := func(i int) uint32 { return binary.BigEndian.Uint32(prefix[4*i:]) }
	if field(0) != version || field(1) > 2*maxEntries || field(2) != identity {
		return errInvalid
	}
	f.count, f.incomplete = int(field(1)), field(3)&flagIncomplete != 0
	head, err := f.read(0, headSize(f.count))
	if err != nil {
		return err
	}
	end := len(head) - crc32.Size
	if crc32.Checksum(head[:end], castagnoli) != binary.BigEndian.Uint32(head[end:]) {
		return errInvalid
	}
	f.fences = head[prefixBytes:end]
	return nil
}

func (f *file) read(position, size int) ([]byte, error) {
	b := make([]byte, size)
	_, err := f.ReadAt(b, int64(position))
	if err == io.EOF {
		err = errInvalid
	}
	return b, err
}

// appendBlock appends the entries of block i.
func (f *file) appendBlock(dst []uint64, i int) ([]uint64, error) {
	first := i * blockEntries
	b, err := f.read(headSize(f.count)+first*entryBytes, min(blockEntries, f.count-first)*entryBytes)
	if err != nil {
		return dst, err
	}
	if crc32.Checksum(b, castagnoli) != binary.BigEndian.Uint32(f.fences[i*fenceBytes+entryBytes:]) {
		return dst, errInvalid
	}
	for ; len(b) > 0; b = b[entryBytes:] {
		dst = append(dst, binary.BigEndian.Uint64(b))
	}
	return dst, nil
}

// descend calls yield with the entries from high down to low, both included, until it returns false.
func (f *file) descend(high, low uint64, yield func(entry uint64) bool) (err error) {
	after := sort.Search(blocksOf(f.count), func(i int) bool { return binary.BigEndian.Uint64(f.fences[i*fenceBytes:]) > high })
	var block []uint64
	for i := after - 1; i >= 0; i-- {
		if block, err = f.appendBlock(block[:0], i); err != nil {
			return err
		}
		for _, e := range slices.Backward(block) {
			if e < low || e <= high && !yield(e) {
				return nil
			}
		}
	}
	return nil
}
