package group

import (
	"encoding/binary"
	"math/rand/v2"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/wire"
)

// A queue is a topic that deletes its records once the groups in its config retention.consumed.groups have consumed them. The
// leader of a queue's partition therefore needs the positions of those groups. Instead of fetching every position again and
// again, the leader asks each coordinator which groups have moved. A move is a change of a group's position in a topic. The
// coordinator remembers the moves in a moveLog. This file has both sides of that request.
//
// The request is an OffsetFetch without groups, whose tagged field nodeTag holds the leader's MoveCursor. In the response, the
// same field holds the next cursor, followed by the 8-byte MoveKey of each group and topic that has moved.

// maxMoves bounds the number of keys in a moveLog. A key takes 8 bytes, so a response has at most 512 KiB of them.
const maxMoves = 1 << 16

// MoveKey is a hash of a group and a topic. A collision only causes an unnecessary request for a position.
type MoveKey uint64

// MoveKeyOf returns the key of a group in a topic.
func MoveKeyOf(group, topic string) MoveKey { return MoveKey(hash64([]byte(topic + "/" + group))) }

// MoveCursor marks how far a caller has read the moves of one coordinator. The zero value has read none.
type MoveCursor struct {
	logID    uint64 // random; the moveLog gets a new ID whenever it forgets its moves
	sequence uint64 // the sequence number of the latest move that was read
}

const moveCursorBytes = 16

func (c MoveCursor) encode() []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, c.logID), c.sequence)
}

// decodeMoveCursor decodes the cursor at the beginning of b. It returns the zero cursor if b is too short.
func decodeMoveCursor(b []byte) MoveCursor {
	if len(b) < moveCursorBytes {
		return MoveCursor{}
	}
	return MoveCursor{logID: binary.BigEndian.Uint64(b), sequence: binary.BigEndian.Uint64(b[8:])}
}

// Request returns the request that asks a broker which groups have changed their position since c, in the topics that name
// them in retention.consumed.groups. The answer leaves out the acknowledgements of share groups. Those pass through the
// partition's leader, which therefore knows them already.
func (c MoveCursor) Request() kmsg.Request {
	req := &kmsg.OffsetFetchRequest{Version: 10}
	req.UnknownTags.Set(nodeTag, c.encode())
	return req
}

// Advance moves c past the response to Request, and returns the moves in the response. If all is true, any group may have
// moved: this was the first request, or the broker has restarted, has forgotten moves, or is too old to know the request.
func (c *MoveCursor) Advance(resp kmsg.Response) (moved []MoveKey, all bool) {
	field := wire.TaggedField(&resp.(*kmsg.OffsetFetchResponse).UnknownTags, nodeTag)
	before := *c
	*c = decodeMoveCursor(field)
	if c.logID == 0 || c.logID != before.logID { // logID is 0 if the response has no cursor
		return nil, true
	}
	for b := field[moveCursorBytes:]; len(b) >= 8; b = b[8:] {
		moved = append(moved, MoveKey(binary.BigEndian.Uint64(b)))
	}
	return moved, false
}

// moveLog remembers the latest move of each group in each queue that keeps records for it. The zero value is empty.
type moveLog struct {
	mu       sync.Mutex
	end      MoveCursor         // the cursor of a caller that has read all moves
	lastMove map[MoveKey]uint64 // the sequence number of each key's latest move
}

// reset forgets all moves. The partition leaders then see a new logID, and fetch every position.
func (l *moveLog) reset() {
	l.end.logID = rand.Uint64() | 1 // never 0, which is the logID of the zero cursor
	l.lastMove = map[MoveKey]uint64{}
}

// add records a move. A full log first forgets all earlier moves.
func (l *moveLog) add(k MoveKey) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lastMove == nil || len(l.lastMove) >= maxMoves {
		l.reset()
	}
	l.end.sequence++
	l.lastMove[k] = l.end.sequence
}

// answer returns the response to MoveCursor.Request. A cursor with another logID gets no keys, because its sender sees the
// new logID and then fetches every position.
func (l *moveLog) answer(req *kmsg.OffsetFetchRequest, cursor []byte) *kmsg.OffsetFetchResponse {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lastMove == nil {
		l.reset()
	}
	since := decodeMoveCursor(cursor)
	field := l.end.encode()
	if since.logID == l.end.logID && since.sequence < l.end.sequence {
		for k, sequence := range l.lastMove {
			if sequence > since.sequence {
				field = binary.BigEndian.AppendUint64(field, uint64(k))
			}
		}
	}
	resp := req.ResponseKind().(*kmsg.OffsetFetchResponse)
	resp.UnknownTags.Set(nodeTag, field)
	return resp
}

// noteMove notes that the group's position in a topic may have changed. Loading a group calls it too, because
// queue leaders may have missed the last commits at the previous coordinator.
func (g *group) noteMove(topic string) {
	if g.isNamedBy(topic) {
		g.sh.svc.moves.add(MoveKeyOf(g.id, topic))
	}
}

// isNamedBy reports whether a topic has the group in retention.consumed.groups.
func (g *group) isNamedBy(topic string) bool {
	return g.image().Topic(topic).KeepsFor(g.id)
}
