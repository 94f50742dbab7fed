package quorum

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
)

// witnessed is what a voter has seen of another voter's promises: the highest marks from two of that voter's starts. It
// is stored in the marks file, so that a voter whose disk was rolled back is also found out by voters that have
// restarted. Marks are only lower bounds, so an old or missing file never accuses a voter wrongly.
type witnessed struct {
	id    raftID
	marks [2]runMark
}

// storedMarks returns the marks that storage has of a peer.
func (c *Core) storedMarks(id raftID) [2]runMark {
	i := slices.IndexFunc(c.witnessed, func(w witnessed) bool { return w.id == id })
	if i < 0 {
		return [2]runMark{}
	}
	return c.witnessed[i].marks
}

// marksAgainst returns the stored marks of a frame's sender. They are used when the sender is first heard after this
// node's start, and are sent back so that the sender can detect a rollback.
//
// A voter that detects its rollback takes a new raft ID, and has no vote until it is admitted again. If the sender already
// acknowledges entries, a leader has been elected, and could lose its majority that way. marksAgainst then returns no marks.
// It recognizes such a sender by a mark with an index above 0.
func (c *Core) marksAgainst(f frame) [2]runMark {
	if f.mark.index > 0 {
		return [2]runMark{}
	}
	return c.storedMarks(f.from)
}

// storeMarks stores the marks of the other voters if they have changed. Only a voter does so, and not while the log is
// replayed after a start: c.members is then an old membership, and the marks of later voters would be dropped.
func (c *Core) storeMarks() {
	if !c.members.isVoter(c.state.id) || c.tasks.applied.index < c.loadedCommit {
		return
	}
	var all []witnessed
	for _, id := range c.members.voters {
		// A voter that has not been heard since the start keeps its stored marks. This node has none of itself.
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
