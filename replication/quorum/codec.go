package quorum

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"
)

// This file encodes the parts that frames, the state file and membership changes in the log have in common. Integers are
// big-endian, and a list begins with its length as a uint16. Each append function has a decoder method that reads the
// same fields in the same order.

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

// appendEndpoint appends a node's control address and the directory.id of the log dir with its metadata log.
func appendEndpoint(b []byte, address string, directory [16]byte) []byte {
	return append(kbin.AppendString(b, address), directory[:]...)
}

func appendVoters(b []byte, voters []Voter) []byte {
	b = kbin.AppendUint16(b, uint16(len(voters)))
	for _, v := range voters {
		b = kbin.AppendInt32(b, int32(v.ID))
		b = appendEndpoint(b, v.Address, v.Directory)
	}
	return b
}

// appendTo appends the kind of the change and the member's raft ID. A list of voters follows only if the change replaces
// the list. The decoder takes any remaining bytes for that list, so the change must be the last thing in its buffer.
func (c change) appendTo(b []byte) []byte {
	b = append(b, byte(c.kind))
	b = appendUint64(b, c.id)
	if c.listed != nil {
		b = appendVoters(b, c.listed)
	}
	return b
}

func decodeChange(b []byte) (change, error) {
	d := decoder{Reader: kbin.Reader{Src: b}}
	c := change{kind: changeKind(d.Int8()), id: d.id()}
	d.require(c.kind >= addLearner && c.kind <= listVoters, "kind of change") // the first and the last changeKind
	if len(d.Src) > 0 {
		c.listed = d.voters()
	}
	return c, d.finish()
}

// appendMembership appends m in one of two forms. The second is used once the log has a voter list, m.listed, which names
// the nodes that should vote and their addresses:
//
//	voters, learners, retired
//	an empty list, m.listed, voters, learners, retired
//
// voters, learners and retired (the removed members) are lists of raft IDs. There is always at least one voter, so an empty
// first list tells the decoder that the second form follows.
func appendMembership(b []byte, m membership) []byte {
	if m.hasVoterList() {
		b = appendIDs(b, nil)
		b = appendVoters(b, m.listed)
	}
	b = appendIDs(b, m.voters)
	b = appendIDs(b, m.learners)
	return appendIDs(b, m.retired)
}

func appendSnapshotMeta(b []byte, s snapshotMeta) []byte {
	b = appendUint64(b, s.index)
	b = kbin.AppendInt32(b, int32(s.term))
	b = kbin.AppendInt64(b, s.offset)
	b = appendUint64(b, s.quorum)
	b = appendMembership(b, s.members)
	b = kbin.AppendInt32(b, int32(s.size))
	return kbin.AppendUint32(b, s.crc)
}

// decoder reads the big-endian fields of frames and of the state file. Its methods return no errors. After truncated or
// invalid input they go on and return values that must not be used, so the caller checks finish at the end.
type decoder struct {
	kbin.Reader
	invalidField string // the name of the first invalid field; empty if there is none
}

// require records the named field as invalid unless valid is true. Only the first invalid field is kept.
func (d *decoder) require(valid bool, field string) {
	if !valid && d.invalidField == "" {
		d.invalidField = field
	}
}

// finish returns an error unless all input was read and was valid.
func (d *decoder) finish() error {
	switch {
	case !d.Ok():
		return errors.New("truncated")
	case d.invalidField != "":
		return fmt.Errorf("invalid %s", d.invalidField)
	case len(d.Src) > 0:
		return fmt.Errorf("%d trailing bytes", len(d.Src))
	}
	return nil
}

// rest reads all remaining bytes.
func (d *decoder) rest() []byte { return d.Span(len(d.Src)) }

// optionalID reads a raft ID that may be 0, which stands for none.
func (d *decoder) optionalID() raftID {
	id := raftID(d.Int64())
	d.require(id == 0 || id.valid(), "raft ID")
	return id
}

// id reads a raft ID that must not be 0.
func (d *decoder) id() raftID {
	id := d.optionalID()
	d.require(id != 0, "raft ID")
	return id
}

// listLength reads the length of a list of members.
func (d *decoder) listLength() int {
	n := int(d.Uint16())
	d.require(n <= maxMembers, "number of members")
	return min(n, maxMembers)
}

func (d *decoder) ids() (ids []raftID) {
	for range d.listLength() {
		ids = append(ids, d.id())
	}
	return ids
}

func (d *decoder) endpoint() (address string, directory [16]byte) {
	address = d.String()
	d.require(len(address) <= maxAddressBytes, "address")
	return address, d.Uuid()
}

// voters reads a list of voters, which must not be empty and must be sorted by node ID without repetitions.
func (d *decoder) voters() (voters []Voter) {
	last := NoNode
	for range d.listLength() {
		v := Voter{ID: NodeID(d.Int32())}
		v.Address, v.Directory = d.endpoint()
		d.require(v.ID > last, "order of voters")
		voters = append(voters, v)
		last = v.ID
	}
	d.require(len(voters) > 0, "list of voters")
	return voters
}

func (d *decoder) membership() (m membership) {
	m.voters = d.ids()
	if len(m.voters) == 0 { // the form with a recorded list; see appendMembership
		m.listed = d.voters()
		m.voters = d.ids()
	}
	m.learners = d.ids()
	m.retired = d.ids()
	return m
}

func (d *decoder) epoch() Epoch {
	e := Epoch(d.Int32())
	d.require(e >= 0, "epoch")
	return e
}

// index reads a Raft index or a log offset.
func (d *decoder) index() uint64 {
	i := uint64(d.Int64())
	d.require(i < maxPosition, "index or offset")
	return i
}

// snapshotBytes reads a size of, or a position in, a snapshot's data.
func (d *decoder) snapshotBytes() int {
	n := int(d.Int32())
	d.require(n >= 0 && n <= MaxSnapshotBytes, "snapshot size")
	return n
}

func (d *decoder) snapshotMeta() snapshotMeta {
	s := snapshotMeta{
		position: position{index: d.index(), term: d.epoch(), offset: int64(d.index())},
		quorum:   quorumID(d.id()), // a quorum's ID is the raft ID of its founder
		members:  d.membership(),
		size:     d.snapshotBytes(),
		crc:      d.Uint32(),
	}
	sizeValid := s.offset > 0 || s.size == 0 // a snapshot at offset 0 has no data
	d.require(s.index > 0 && s.members.valid() && sizeValid, "snapshot")
	return s
}
