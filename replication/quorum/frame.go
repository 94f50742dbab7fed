package quorum

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"
	pb "go.etcd.io/raft/v3/raftpb"

	"millrace/segment/batch"
)

// This file defines the wire format of frames, the messages between the nodes of a quorum. Every frame has the same
// header and one of five bodies.
//
// The header names the two nodes. It also lets the receiver detect that its own disk was rolled back, for example to a backup.
// Three terms are needed for that (mark.go):
//
//   - A mark sums up a node's durable term, vote and acknowledged entries. It decreases only in a rollback.
//   - A run lasts from one start of a node to the next.
//   - A runMark is a mark together with the run in which the node had it.
//
// Each frame carries the sender's mark, and echoes the highest marks that the sender has seen from the receiver. A receiver
// whose storage is behind one of its own earlier marks has been rolled back.

// Frame is a message for another node. The Core returns it in an Output, and the caller then owns Data.
type Frame struct {
	To   NodeID
	Data []byte
}

const frameVersion = 1

// frame is a decoded frame. On the wire it is frameVersion, the fields in order, a kind byte and the body.
//
// Raft's messages are not sent as protobuf. The library trusts its input and panics on many values, so the format has
// room only for the message types and fields that are used here.
type frame struct {
	quorum    quorumID // the sender's; 0 if it has not joined one
	from      raftID
	to        raftID     // 0 in a hello to a node from which the sender has not heard
	mark      runMark    // the sender's current mark
	seenMarks [2]runMark // the receiver's highest marks in two of its runs, as seen by the sender; see peer.marks
	body      body
}

// body is one of raftBody, helloBody, refusalBody, chunkBody and chunkAckBody.
type body interface {
	// appendTo appends the kind and the fields.
	appendTo(b []byte) []byte
}

const (
	// The kind byte says which body follows.
	kindRaft = iota + 1
	kindHello
	kindRefusal
	kindChunk
	kindChunkAck
)

// raftBody is a message of the raft library. Its entries travel as batches.
type raftBody struct{ *pb.Message }

// helloBody announces a node to a voter.
type helloBody struct {
	voters []NodeID // the sender's Config.Voters; empty if it has none, or once the log records the voters
	// The sender's address and directory.id. They are left out of the encoding if both are zero.
	address   string
	directory [16]byte
}

// refusalBody tells a node why its frames are ignored. It is never answered.
type refusalBody uint8

const (
	refusedRetired     refusalBody = iota // the receiver's raft ID was removed from the quorum
	refusedOtherQuorum                    // the two nodes belong to different quorums
	refusedOtherVoters                    // the two nodes are configured with different voters
	refusedDuplicate                      // another running node has the receiver's node ID
	refusedLostCommits                    // the receiver leads, but lacks entries that the sender has committed
)

// chunkBody is a piece of a snapshot's data.
type chunkBody struct {
	term      Epoch // the term in which the sender leads
	snapshot  snapshotMeta
	startByte int // where this piece begins in the snapshot's data, in bytes
	data      []byte
}

// chunkAckBody says how many bytes of a snapshot have arrived.
type chunkAckBody struct {
	index         uint64 // the snapshot's Raft index, which identifies it
	receivedBytes int
}

// transferContext is the Context with which the raft library marks the vote requests of a leadership transfer. No other
// Context is needed, so a frame has only a flag for it.
const transferContext = "CampaignTransfer"

func (f frame) encode() []byte {
	b := append(make([]byte, 0, 160), frameVersion) // room for most frames without entries or a chunk
	b = appendUint64(b, f.quorum)
	b = appendUint64(b, f.from)
	b = appendUint64(b, f.to)
	for _, m := range []runMark{f.mark, f.seenMarks[0], f.seenMarks[1]} {
		b = appendMark(b, m)
	}
	return f.body.appendTo(b)
}

func appendMark(b []byte, m runMark) []byte {
	b = appendUint64(b, m.run)
	b = kbin.AppendInt32(b, int32(m.term))
	b = kbin.AppendBool(b, m.voted)
	return appendUint64(b, m.index)
}

func (m raftBody) appendTo(b []byte) []byte {
	b = append(b, kindRaft, byte(m.GetType()))
	b = kbin.AppendInt32(b, int32(m.GetTerm()))
	b = kbin.AppendInt32(b, int32(m.GetLogTerm()))
	b = appendUint64(b, m.GetIndex())
	b = appendUint64(b, m.GetCommit())
	b = appendUint64(b, m.GetRejectHint())
	b = kbin.AppendBool(b, m.GetReject())
	b = kbin.AppendBool(b, string(m.GetContext()) == transferContext)
	for _, e := range m.GetEntries() {
		// The base offset is sent as 0. The receiver sets it when it stores the entry.
		b = appendEntry(b, e, 0)
	}
	return b
}

func (h helloBody) appendTo(b []byte) []byte {
	b = kbin.AppendUint16(append(b, kindHello), uint16(len(h.voters)))
	for _, node := range h.voters {
		b = kbin.AppendInt32(b, int32(node))
	}
	if h.address != "" || h.directory != [16]byte{} {
		b = appendEndpoint(b, h.address, h.directory)
	}
	return b
}

func (r refusalBody) appendTo(b []byte) []byte { return append(b, kindRefusal, byte(r)) }

func (c chunkBody) appendTo(b []byte) []byte {
	b = append(b, kindChunk)
	b = kbin.AppendInt32(b, int32(c.term))
	b = appendSnapshotMeta(b, c.snapshot)
	b = kbin.AppendInt32(b, int32(c.startByte))
	return append(b, c.data...)
}

func (a chunkAckBody) appendTo(b []byte) []byte {
	b = append(b, kindChunkAck)
	b = appendUint64(b, a.index)
	return kbin.AppendInt32(b, int32(a.receivedBytes))
}

// decodeFrame decodes and validates a frame. The result aliases data.
func decodeFrame(data []byte) (frame, error) {
	if len(data) > MaxFrameBytes {
		return frame{}, fmt.Errorf("%w: %d bytes, the limit is %d", ErrMalformedFrame, len(data), MaxFrameBytes)
	}
	d := decoder{Reader: kbin.Reader{Src: data}}
	// d.require(ok, what) records an error unless ok is true. Decoding goes on after such an error or a truncated field, and
	// d.finish returns the error at the end.
	d.require(d.Int8() == frameVersion, "version")
	f := frame{
		quorum: quorumID(d.optionalID()), from: d.id(), to: d.optionalID(),
		mark: d.mark(), seenMarks: [2]runMark{d.mark(), d.mark()},
	}
	switch d.Int8() {
	case kindRaft:
		f.body = d.raft(f.from, f.to)
	case kindHello:
		f.body = d.hello()
	case kindRefusal:
		reason := refusalBody(d.Int8())
		d.require(reason <= refusedLostCommits, "reason")
		f.body = reason
	case kindChunk:
		c := chunkBody{term: d.epoch(), snapshot: d.snapshotMeta(), startByte: d.snapshotBytes(), data: d.rest()}
		validTerms := c.term > 0 && c.snapshot.term <= c.term
		withinSnapshot := c.startByte+len(c.data) <= c.snapshot.size
		d.require(validTerms && withinSnapshot && c.snapshot.quorum == f.quorum, "chunk")
		f.body = c
	case kindChunkAck:
		f.body = chunkAckBody{index: d.index(), receivedBytes: d.snapshotBytes()}
	default:
		d.require(false, "kind")
	}
	if err := d.finish(); err != nil {
		return frame{}, fmt.Errorf("%w: %w", ErrMalformedFrame, err)
	}
	return f, nil
}

// Sender returns the node that a frame claims to come from, or NoNode if the frame is too short to tell. A Transport
// should refuse a frame whose sender is not the node at the other end of the connection.
func Sender(data []byte) NodeID {
	d := decoder{Reader: kbin.Reader{Src: data}}
	d.Int8()       // skip the version
	d.optionalID() // skip the quorum ID
	from := d.id()
	if d.Ok() {
		return from.node()
	}
	return NoNode
}

func (d *decoder) mark() runMark {
	return runMark{run: runID(d.Int64()), mark: mark{term: d.epoch(), voted: d.Bool(), index: d.index()}}
}

func (d *decoder) hello() (h helloBody) {
	for range d.listLength() {
		h.voters = append(h.voters, NodeID(d.Int32()))
	}
	if len(d.Src) > 0 { // the address and directory are present only if at least one of them is set
		h.address, h.directory = d.endpoint()
		d.require(h.address != "" || h.directory != [16]byte{}, "endpoint")
	}
	return h
}

// raft reads a message of the raft library, and accepts only the types that nodes send to each other.
func (d *decoder) raft(from, to raftID) raftBody {
	m := &pb.Message{
		From: new(uint64(from)), To: new(uint64(to)), Type: pb.MessageType(d.Int8()).Enum(),
		Term: new(uint64(d.epoch())), LogTerm: new(uint64(d.epoch())),
		Index: new(d.index()), Commit: new(d.index()), RejectHint: new(d.index()), Reject: new(d.Bool()),
	}
	d.require(m.GetTerm() > 0, "term") // to the library, term 0 marks a message that this node has made itself
	if isTransfer := d.Bool(); isTransfer {
		d.require(m.GetType() == pb.MsgVote, "transfer flag")
		m.Context = []byte(transferContext)
	}
	switch m.GetType() {
	case pb.MsgApp:
		// Index is that of the entry before the new ones. Every log begins with a snapshot at index 1 or later.
		d.require(m.GetIndex() > 0, "index")
		d.entries(m)
	case pb.MsgAppResp, pb.MsgHeartbeat, pb.MsgHeartbeatResp, pb.MsgTimeoutNow,
		pb.MsgPreVote, pb.MsgPreVoteResp, pb.MsgVote, pb.MsgVoteResp:
		// These types have no further fields.
	default:
		d.require(false, "message type")
	}
	return raftBody{m}
}

// entries reads the batches that fill the rest of a MsgApp. Their indexes are not sent: they count up from m.Index+1. Their terms
// must not decrease, starting from that of the preceding entry, and must not exceed the sender's term.
func (d *decoder) entries(m *pb.Message) {
	previousTerm := int64(m.GetLogTerm())
	for b, err := range batch.All(d.rest()) {
		if err != nil || checkBatch(b) != nil {
			d.require(false, "batch")
			return
		}
		term := int64(b.LeaderEpoch())
		d.require(term > 0 && term >= previousTerm && term <= int64(m.GetTerm()), "epoch of a batch")
		previousTerm = term
		m.Entries = append(m.Entries, entryOf(b, m.GetIndex()+uint64(len(m.Entries))+1))
	}
}
