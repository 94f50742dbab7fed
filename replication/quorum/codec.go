package quorum

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"
)

func appendUint64[T ~uint64](b []byte, v T) []byte {
	return binary.BigEndian.AppendUint64(b, uint64(v))
}

func appendIDs(b []byte, ids []raftID) []byte {
	b = kbin.AppendUint16(b, uint16(len(ids)))
	for _, id := range ids {
		b = appendUint64(b, id)
	}
	return b
}

func appendSnapshotMeta(b []byte, s snapshotMeta) []byte {
	b = appendUint64(b, s.index)
	b = kbin.AppendInt32(b, int32(s.term))
	b = kbin.AppendInt64(b, s.offset)
	b = appendUint64(b, s.quorum)
	b = appendIDs(appendIDs(appendIDs(b, s.members.voters), s.members.learners), s.members.retired)
	b = kbin.AppendInt32(b, int32(s.size))
	return kbin.AppendUint32(b, s.crc)
}

// decoder reads the big-endian fields of frames and of the state file, and remembers the first invalid one.
type decoder struct {
	kbin.Reader
	invalid string
}

func (d *decoder) require(holds bool, field string) {
	if !holds && d.invalid == "" {
		d.invalid = field
	}
}

// finish returns an error unless all input was read and was valid.
func (d *decoder) finish() error {
	switch {
	case !d.Ok():
		return errors.New("truncated")
	case d.invalid != "":
		return fmt.Errorf("invalid %s", d.invalid)
	case len(d.Src) > 0:
		return fmt.Errorf("%d trailing bytes", len(d.Src))
	}
	return nil
}

func (d *decoder) rest() []byte { return d.Span(len(d.Src)) }

func (d *decoder) optionalID() raftID {
	id := raftID(d.Int64())
	d.require(id == 0 || id.valid(), "raft ID")
	return id
}

func (d *decoder) id() raftID {
	id := d.optionalID()
	d.require(id != 0, "raft ID")
	return id
}

// count reads the length of a list of members.
func (d *decoder) count() int {
	n := int(d.Uint16())
	d.require(n <= maxMembers, "number of members")
	return min(n, maxMembers)
}

func (d *decoder) ids() (ids []raftID) {
	for range d.count() {
		ids = append(ids, d.id())
	}
	return ids
}

func (d *decoder) epoch() Epoch {
	e := Epoch(d.Int32())
	d.require(e >= 0, "epoch")
	return e
}

func (d *decoder) index() uint64 {
	i := uint64(d.Int64())
	d.require(i < maxPosition, "index or offset")
	return i
}

// size reads a size of, or a position in, a snapshot's data.
func (d *decoder) size() int {
	n := int(d.Int32())
	d.require(n >= 0 && n <= MaxSnapshotBytes, "snapshot size")
	return n
}

func (d *decoder) snapshotMeta() snapshotMeta {
	s := snapshotMeta{
		position: position{d.index(), d.epoch(), int64(d.index())},
		quorum:   quorumID(d.id()),
		members:  membership{d.ids(), d.ids(), d.ids()},
		size:     d.size(),
		crc:      d.Uint32(),
	}
	d.require(s.index > 0 && s.members.valid() && (s.offset > 0 || s.size == 0), "snapshot")
	return s
}
