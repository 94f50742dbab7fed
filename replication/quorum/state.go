package quorum

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/twmb/franz-go/pkg/kbin"
	pb "go.etcd.io/raft/v3/raftpb"
)

// This file defines the content of the state file, millrace-quorum-state, and the description of a snapshot that is part
// of it.

// quorumID tells quorums apart. It is the raftID of the founder, the node that began the quorum. It is 0 on a node that has
// not joined a quorum yet.
type quorumID uint64

// position is the place in the log just after an entry.
type position struct {
	index  uint64 // the entry's Raft index
	term   Epoch
	offset int64 // one past the entry's last record
}

// maxPosition bounds the indexes and offsets that are decoded, so that adding to them cannot overflow.
const maxPosition = 1 << 62

// snapshotMeta describes a snapshot. A snapshot at offset 0 holds only the membership: it has no data and no file.
type snapshotMeta struct {
	position
	quorum  quorumID
	members membership
	size    int    // of the data, in bytes
	crc     uint32 // CRC-32C of the data
}

// snapshot is a snapshot together with its data, the bytes of StateMachine.Snapshot. The data is never modified.
type snapshot struct {
	snapshotMeta
	data []byte
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func newSnapshot(at position, quorum quorumID, members membership, data []byte) snapshot {
	meta := snapshotMeta{position: at, quorum: quorum, members: members, size: len(data), crc: crc32.Checksum(data, castagnoli)}
	return snapshot{meta, data}
}

// firstSnapshot returns the snapshot with which founder begins a quorum. Its Raft index is always 1, even if it has the
// data of an earlier log that ends at the given epoch and offset.
func firstSnapshot(founder raftID, voters []raftID, epoch Epoch, offset int64, data []byte) snapshot {
	return newSnapshot(position{index: 1, term: epoch, offset: offset}, quorumID(founder), membership{voters: voters}, data)
}

// intact reports whether the data has the size and checksum that the description states.
func (s snapshot) intact() bool {
	return len(s.data) == s.size && crc32.Checksum(s.data, castagnoli) == s.crc
}

// raftSnapshot returns s in the raft library's form, without the data.
func (s snapshotMeta) raftSnapshot() *pb.Snapshot {
	return &pb.Snapshot{Metadata: &pb.SnapshotMetadata{Index: new(s.index), Term: new(uint64(s.term)), ConfState: s.members.confState()}}
}

// state is what a node stores besides its log and the data of its snapshot.
type state struct {
	id   raftID
	term Epoch  // at least 1, because the raft library panics if it has to refuse a vote in term 0
	vote raftID // the candidate for which this node has voted in term; 0: none
	// commit is an index that is committed and in this node's durable log or snapshot. The stored value may lag behind
	// Raft's commit index, but it always covers the membership changes that have been applied.
	commit   uint64
	excluded exclusion    // why this node must never use its log again, if there is such a reason
	snapshot snapshotMeta // zero until the node has joined a quorum
}

const stateVersion = 1

// encode returns the content of the state file: a version, the fields in order, and a CRC-32C of all of that. A flag
// before the snapshot says whether there is one.
func (s state) encode() []byte {
	b := appendUint64([]byte{stateVersion}, s.id)
	b = kbin.AppendInt32(b, int32(s.term))
	b = appendUint64(b, s.vote)
	b = appendUint64(b, s.commit)
	b = append(b, byte(s.excluded))
	b = kbin.AppendBool(b, s.snapshot.quorum != 0)
	if s.snapshot.quorum != 0 {
		b = appendSnapshotMeta(b, s.snapshot)
	}
	return kbin.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// decodeState reverses encode, and checks the checksum and the values.
func decodeState(b []byte) (state, error) {
	end := len(b) - crc32.Size // where the checksum begins; at least the version byte must come before it
	if end < 1 || crc32.Checksum(b[:end], castagnoli) != binary.BigEndian.Uint32(b[end:]) {
		return state{}, errors.New("wrong checksum")
	}
	if b[0] != stateVersion {
		return state{}, fmt.Errorf("unknown version %d", b[0])
	}
	d := decoder{Reader: kbin.Reader{Src: b[1:end]}}
	s := state{id: d.id(), term: d.epoch(), vote: d.optionalID(), commit: d.index(), excluded: exclusion(d.Int8())}
	// require makes finish fail, with the name of the field, if its condition is false.
	d.require(s.excluded <= excludedSuperseded, "exclusion") // excludedSuperseded is the highest valid value
	if d.Bool() {
		s.snapshot = d.snapshotMeta()
	}
	d.require(s.term > 0 && s.term >= s.snapshot.term, "term")
	return s, d.finish()
}
