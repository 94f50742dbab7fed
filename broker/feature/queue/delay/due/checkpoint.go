package due

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"

	"millrace/segment/vfs"
)

const (
	checkpointName    = FilePrefix + "checkpoint"
	checkpointVersion = 1
)

// Load returns the index that the last Save has written to dir. The error is fs.ErrNotExist if there is none.
func Load(dir vfs.Dir, topicID [16]byte) (*Index, error) {
	b, err := dir.ReadFile(checkpointName)
	if err != nil {
		return nil, err
	}
	s, err := decode(b, topicID)
	if err != nil {
		return nil, err
	}
	for i, r := range s.files {
		if r.file.File, err = dir.Open(runName(r.file.id)); err != nil {
			closeFiles(s.files[:i])
			return nil, fmt.Errorf("%w: %v", ErrCorrupt, err)
		}
	}
	return &Index{state: s}, nil
}

// Verify reads all files of the index in dir. The error is fs.ErrNotExist if there is none.
func Verify(dir vfs.Dir, topicID [16]byte) error {
	x, err := Load(dir, topicID)
	if err != nil {
		return err
	}
	defer x.Close()
	return x.Each(func(Entry) bool { return true })
}

func (s *state) encode(topicID [16]byte) []byte {
	b := append(appendInts(nil, checkpointVersion), topicID[:]...)
	b = appendInts(b, s.End, int64(s.LeaderEpoch), int64(len(s.files)))
	for _, r := range s.files {
		b = appendInts(b, r.file.id, r.len, r.next)
	}
	b = appendInts(s.waiting.encode(b), int64(len(s.uncommitted)))
	for _, id := range slices.Sorted(maps.Keys(s.uncommitted)) {
		b = s.uncommitted[id].encode(appendInts(b, id))
	}
	if s.unread.len > 0 || s.Purged > 0 {
		b = s.unread.encode(b)
	}
	if s.Purged > 0 {
		b = appendInts(b, s.Purged)
	}
	return be.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

func (s *offsetSet) encode(b []byte) []byte {
	b = appendInts(slices.Grow(b, len(s.chunks)*(8+chunkOffsets/8)+64), int64(len(s.chunks)))
	for i := range s.chunks {
		b = appendInts(b, s.chunks[i].base)
		for _, w := range s.chunks[i].words {
			b = be.AppendUint64(b, w)
		}
	}
	return b
}

// decode returns a state whose files are not open.
func decode(b []byte, topicID [16]byte) (state, error) {
	n := len(b) - checksumBytes
	if n < 0 || be.Uint32(b[n:]) != crc32.Checksum(b[:n], castagnoli) {
		return state{}, fmt.Errorf("%w: wrong checksum in %s", ErrCorrupt, checkpointName)
	}
	fields, ok := bytes.CutPrefix(b[:n], append(appendInts(nil, checkpointVersion), topicID[:]...))
	if !ok {
		return state{}, fmt.Errorf("%w: %s has another version or topic ID", ErrCorrupt, checkpointName)
	}
	d := decoder{Reader: kbin.Reader{Src: fields}}
	s := state{Position: Position{d.between(0, math.MaxInt64), int32(d.between(math.MinInt32, math.MaxInt32))}}
	for range d.count(3 * 8) {
		r := run{file: &runFile{id: d.Int64()}, len: d.between(0, s.End)}
		r.next = d.between(0, r.len)
		s.files = append(s.files, r)
	}
	s.waiting, s.uncommitted = d.set(s.End), map[int64]*offsetSet{}
	for range d.count(2 * 8) {
		id, set := d.Int64(), d.set(s.End)
		s.uncommitted[id] = &set
	}
	if len(d.Src) > 0 {
		s.unread = d.set(s.End)
	}
	if len(d.Src) > 0 {
		s.Purged = d.between(1, s.End)
	}
	if d.failed || !d.Ok() || len(d.Src) > 0 {
		return state{}, fmt.Errorf("%w: %s is malformed", ErrCorrupt, checkpointName)
	}
	return s, nil
}

// decoder reads fields. A missing one is 0 and makes Ok false. An invalid one is 0 and sets failed.
type decoder struct {
	kbin.Reader
	failed bool
}

func (d *decoder) between(least, most int64) int64 {
	v := d.Int64()
	if v < least || v > most {
		d.failed = true
		return 0
	}
	return v
}

// count reads the length of a list whose elements have at least the given size.
func (d *decoder) count(elementBytes int) int64 { return d.between(0, int64(len(d.Src)/elementBytes)) }

// set reads a set whose chunks begin below end.
func (d *decoder) set(end int64) offsetSet {
	s := offsetSet{chunks: make([]chunk, d.count(8+chunkOffsets/8))}
	least := int64(0)
	for i := range s.chunks {
		c := &s.chunks[i]
		c.base = d.between(least, end-1)
		d.failed = d.failed || c.base%chunkOffsets != 0
		for j := range c.words {
			c.words[j] = uint64(d.Int64())
		}
		least, s.len = c.base+1, s.len+c.len()
	}
	return s
}
