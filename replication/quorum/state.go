package quorum

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/twmb/franz-go/pkg/kbin"
	pb "go.etcd.io/raft/v3/raftpb"
)

// quorumID tells quorums apart. It is the raftID of the founder, and 0 on a node that has not joined a quorum yet.
type quorumID uint64

// position is the place in the log just after an entry.
type position struct {
	index  uint64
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
	size    int
	crc     uint32 // CRC-32C of the data
}

// snapshot is a snapshot with the owner's data, which is never modified.
type snapshot struct {
	snapshotMeta
	data []byte
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func newSnapshot(at position, quorum quorumID, members membership, data []byte) snapshot {
	return snapshot{snapshotMeta{at, quorum, members, len(data), crc32.Checksum(data, castagnoli)}, data}
}

// firstSnapshot returns the snapshot with which founder begins a quorum.
func firstSnapshot(founder raftID, voters []raftID, epoch Epoch, offset int64, data []byte) snapshot {
	return newSnapshot(position{1, epoch, offset}, quorumID(founder), membership{voters: voters}, data)
}

func (s snapshot) intact() bool {
	return len(s.data) == s.size && crc32.Checksum(s.data, castagnoli) == s.crc
}

func (s snapshotMeta) raftSnapshot() *pb.Snapshot {
	return &pb.Snapshot{Metadata: &pb.SnapshotMetadata{Index: new(s.index), Term: new(uint64(s.term)), ConfState: s.members.confState()}}
}

// state is what a node stores besides its log and the data of its snapshot.
type state struct {
	id   raftID
	term Epoch // at least 1, because the raft library panics if it has to refuse a vote in term 0
	vote raftID
	// commit is an index that is committed and in this node's durable log or snapshot. The stored value lags, except
	// before a membership change is applied.
	commit   uint64
	excluded exclusion
	snapshot snapshotMeta // zero until the node has joined a quorum
}

const stateVersion = 1

// encode returns the content of the state file: a version, the fields in order, and a CRC-32C of all of that.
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

func decodeState(b []byte) (state, error) {
	end := len(b) - 4
	if end < 1 || crc32.Checksum(b[:end], castagnoli) != binary.BigEndian.Uint32(b[end:]) {
		return state{}, errors.New("wrong checksum")
	}
	if b[0] != stateVersion {
		return state{}, fmt.Errorf("unknown version %d", b[0])
	}
	d := decoder{Reader: kbin.Reader{Src: b[1:end]}}
	s := state{id: d.id(), term: d.epoch(), vote: d.optionalID(), commit: d.index(), excluded: exclusion(d.Int8())}
	d.require(s.excluded <= excludedSuperseded, "exclusion")
	if d.Bool() {
		s.snapshot = d.snapshotMeta()
	}
	d.require(s.term > 0 && s.term >= s.snapshot.term, "term")
	return s, d.finish()
}
