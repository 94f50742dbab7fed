package quorum

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
)

// A mark summarizes what a node has promised: its term, its vote and the entries that it has acknowledged (mark.go). A node
// whose storage is behind one of its earlier marks has been rolled back. This file keeps the marks that a voter has seen of
// the other voters in the marks file, so that it can reveal their rollback even after its own restart. Marks are only
// lower bounds, so an old or missing file never makes a voter seem rolled back.

// voterMarks is an entry of the marks file: a voter, and its highest marks from two of its runs. A run lasts from one start
// of the voter's Raft to the next. See peer.marks for why two are kept.
type voterMarks struct {
	id    raftID
	marks [2]runMark
}

// storedMarks returns the marks of a peer that are in the marks file, or zero marks.
func (c *Core) storedMarks(id raftID) [2]runMark {
	i := slices.IndexFunc(c.witnessedMarks, func(w voterMarks) bool { return w.id == id })
	if i < 0 {
		return [2]runMark{}
	}
	return c.witnessedMarks[i].marks
}

// initialPeerMarks returns the marks for a new entry of c.peers, which is created when this node first hears from the
// frame's sender. This node's frames carry these marks back to the sender, which can then detect its rollback.
//
// The result is normally the stored marks. It is zero if the sender already acknowledges a leader's entries, because the
// leader may then need the sender for its majority: a voter that detects its rollback takes a new raft ID, and has no vote
// until it is admitted again.
func (c *Core) initialPeerMarks(f frame) [2]runMark {
	if acknowledgesEntries := f.mark.index > 0; acknowledgesEntries {
		return [2]runMark{}
	}
	return c.storedMarks(f.from)
}

// storeMarks stores the marks of the other voters if they have changed. Only a voter does so, and not while the log is
// replayed after a start: c.members is then an old membership, and the marks of voters that were added later would be lost.
func (c *Core) storeMarks() {
	replaying := c.tasks.applied.index < c.loadedCommit
	if replaying || !c.members.isVoter(c.state.id) {
		return
	}
	var all []voterMarks
	for _, id := range c.members.voters {
		// A voter that has not been heard since the start keeps its stored marks. The marks of this node itself are zero,
		// so it is left out.
		w := voterMarks{id, c.storedMarks(id)}
		p := c.peers.find(id)
		if p != nil {
			w.marks = p.marks
		}
		if w.marks != [2]runMark{} {
			all = append(all, w)
		}
	}
	if !slices.Equal(all, c.witnessedMarks) {
		c.witnessedMarks = all
		c.issue(Write{kind: writeMarks, peerMarks: all})
	}
}

const marksVersion = 1

// encodeMarks returns the content of the marks file: a version, a count, each raft ID with its marks, and a CRC-32C.
func encodeMarks(all []voterMarks) []byte {
	b := kbin.AppendUint16([]byte{marksVersion}, uint16(len(all)))
	for _, w := range all {
		b = appendMark(appendMark(appendUint64(b, w.id), w.marks[0]), w.marks[1])
	}
	return kbin.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// decodeMarks decodes the result of encodeMarks.
func decodeMarks(b []byte) (all []voterMarks, err error) {
	end := len(b) - crc32.Size // where the checksum begins; at least the version must come before it
	if end < 1 || crc32.Checksum(b[:end], castagnoli) != binary.BigEndian.Uint32(b[end:]) {
		return nil, errors.New("wrong checksum")
	}
	d := decoder{Reader: kbin.Reader{Src: b[:end]}}
	d.require(d.Int8() == marksVersion, "version")
	for range d.listLength() {
		all = append(all, voterMarks{d.id(), [2]runMark{d.mark(), d.mark()}})
	}
	if err := d.finish(); err != nil {
		return nil, err
	}
	return all, nil
}
