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
// the other voters in the marks file, so that it can still show them a rollback after it has restarted itself. Marks are
// only lower bounds, so an old or missing file never makes a voter seem rolled back.

// witnessed is an entry of the marks file: a voter, and its highest marks from two of its runs (see peer.marks).
type witnessed struct {
	id    raftID
	marks [2]runMark
}

// storedMarks returns the marks of a peer that are in the marks file, or zero marks.
func (c *Core) storedMarks(id raftID) [2]runMark {
	i := slices.IndexFunc(c.witnessed, func(w witnessed) bool { return w.id == id })
	if i < 0 {
		return [2]runMark{}
	}
	return c.witnessed[i].marks
}

// marksAgainst returns the marks with which the sender of f begins in c.peers, when it is first heard after this node's
// start. This node's frames carry them back to the sender, which can then detect a rollback.
//
// The result is the stored marks, unless the sender already acknowledges a leader's entries. A voter that detects its
// rollback takes a new raft ID, and has no vote until it is admitted again. That could cost the leader its majority.
func (c *Core) marksAgainst(f frame) [2]runMark {
	if acknowledgesEntries := f.mark.index > 0; acknowledgesEntries {
		return [2]runMark{}
	}
	return c.storedMarks(f.from)
}

// storeMarks stores the marks of the other voters if they have changed. Only a voter does so, and not while the log is
// replayed after a start: c.members is then an old membership, and the marks of later voters would be dropped.
func (c *Core) storeMarks() {
	replaying := c.tasks.applied.index < c.loadedCommit
	if replaying || !c.members.isVoter(c.state.id) {
		return
	}
	var all []witnessed
	for _, id := range c.members.voters {
		// A voter that has not been heard since the start keeps its stored marks. The marks of this node itself are zero,
		// so it is left out.
		w := witnessed{id, c.storedMarks(id)}
		p := c.peers.find(id)
		if p != nil {
			w.marks = p.marks
		}
		if w.marks != [2]runMark{} {
			all = append(all, w)
		}
	}
	if !slices.Equal(all, c.witnessed) {
		c.witnessed = all
		c.issue(Write{kind: writeMarks, witnessed: all})
	}
}

const marksVersion = 1

// encodeMarks returns the content of the marks file: a version, a count, each raft ID with its marks, and a CRC-32C.
func encodeMarks(all []witnessed) []byte {
	b := kbin.AppendUint16([]byte{marksVersion}, uint16(len(all)))
	for _, w := range all {
		b = appendMark(appendMark(appendUint64(b, w.id), w.marks[0]), w.marks[1])
	}
	return kbin.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

func decodeMarks(b []byte) (all []witnessed, err error) {
	end := len(b) - crc32.Size // where the checksum begins; at least the version must come before it
	if end < 1 || crc32.Checksum(b[:end], castagnoli) != binary.BigEndian.Uint32(b[end:]) {
		return nil, errors.New("wrong checksum")
	}
	d := decoder{Reader: kbin.Reader{Src: b[:end]}}
	d.require(d.Int8() == marksVersion, "version")
	for range d.count() {
		all = append(all, witnessed{d.id(), [2]runMark{d.mark(), d.mark()}})
	}
	if err := d.finish(); err != nil {
		return nil, err
	}
	return all, nil
}
