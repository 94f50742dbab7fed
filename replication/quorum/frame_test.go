package quorum

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"reflect"
	"slices"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
)

func validFrames() [][]byte {
	from, to := raftID(1<<32|1), raftID(2<<32|1)
	first := newSnapshot(position{40, 3, 90}, quorumID(from), membership{[]raftID{from}, []raftID{to}, nil, []Voter{{from.node(), "a:1", [16]byte{1}}}}, []byte("snapshot"))
	entries := []*pb.Entry{{Term: new(uint64(2))}, entryOf(entryBatch(0, 1), 0), entryOf(changeBatch(change{promoteLearner, 7<<32 | 1, []Voter{{ID: 7, Address: "b:2"}}}), 0)}
	entries[1].Term, entries[2].Term = new(uint64(2)), new(uint64(3))
	bodies := []body{
		raftBody{&pb.Message{Type: pb.MsgApp.Enum(), Term: new(uint64(3)), Index: new(uint64(5)), LogTerm: new(uint64(2)), Entries: entries}},
		raftBody{&pb.Message{Type: pb.MsgVote.Enum(), Term: new(uint64(3)), Context: []byte(transferContext)}},
		helloBody{voters: firstNodes(3)}, helloBody{address: "a:1"}, refusedRetired, chunkBody{3, first.snapshotMeta, 0, first.data}, chunkAckBody{40, 3},
	}
	for _, t := range []pb.MessageType{pb.MsgAppResp, pb.MsgHeartbeat, pb.MsgHeartbeatResp, pb.MsgTimeoutNow, pb.MsgPreVote, pb.MsgVoteResp} {
		bodies = append(bodies, raftBody{&pb.Message{Type: t.Enum(), Term: new(uint64(2)), Index: new(uint64(99)), Commit: new(uint64(99))}})
	}
	var frames [][]byte
	for _, b := range bodies {
		frames = append(frames, frame{quorum: quorumID(from), from: from, to: to, body: b}.encode())
	}
	return frames
}

func TestFramesSurviveEncoding(t *testing.T) {
	for i, data := range validFrames() {
		f, err := decodeFrame(data)
		if err != nil || !bytes.Equal(f.encode(), data) {
			t.Errorf("frame %d was decoded as %+v, %v", i, f, err)
		}
	}
}

func TestMalformedFramesAreRefused(t *testing.T) {
	raftFrame := func(m *pb.Message) []byte { return frame{from: 1, to: 2, body: raftBody{m}}.encode() }
	one, app := new(uint64(1)), validFrames()[0]
	for name, data := range map[string][]byte{
		"empty":             nil,
		"too large":         make([]byte, MaxFrameBytes+1),
		"truncated":         app[:len(app)-1],
		"corrupt batch":     append(slices.Clone(app[:len(app)-1]), 1),
		"trailing byte":     append(validFrames()[2], 0),
		"no sender":         frame{body: refusedRetired}.encode(),
		"term 0":            raftFrame(&pb.Message{Type: pb.MsgHeartbeat.Enum()}),
		"local message":     raftFrame(&pb.Message{Type: pb.MsgHup.Enum(), Term: one}),
		"proposal":          raftFrame(&pb.Message{Type: pb.MsgProp.Enum(), Term: one}),
		"entry from future": raftFrame(&pb.Message{Type: pb.MsgApp.Enum(), Term: one, Index: one, Entries: []*pb.Entry{{Term: new(uint64(2))}}}),
	} {
		if _, err := decodeFrame(data); !errors.Is(err, ErrMalformedFrame) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestTheLargestBatchFitsIntoAFrame(t *testing.T) {
	c := runningCluster(t, 3, 0)
	leader := c.leader()
	b := internalBatch(make([]byte, MaxBatchBytes-len(internalBatch(make([]byte, 1<<22)))+1<<22))
	id, err := leader.core.Propose(leader.core.leadership.Epoch, b)
	if err != nil || len(b) != MaxBatchBytes {
		t.Fatalf("proposing %d bytes returned %v", len(b), err)
	}
	leader.waiting[id] = 0
	c.collect(leader)
	c.settle()
}

// FuzzFrame checks that no frame makes a leader, a follower or a new node panic. The identities in the frame are
// replaced by those of the cluster, so that the body is handled.
func FuzzFrame(f *testing.F) {
	for _, data := range validFrames() {
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		decoded, err := decodeFrame(data)
		if err != nil {
			return
		}
		if _, err := decodeFrame(decoded.encode()); err != nil {
			t.Fatalf("a decoded frame is not valid when it is encoded again: %v", err)
		}
		c := newCluster(t, 1, 3, 1)
		c.start(c.nodes[:3]...)
		c.commit(2)
		c.start(c.nodes[3])
		c.work(c.nodes[3])
		c.work(c.nodes[3])
		for i, n := range c.nodes {
			sender := c.nodes[(i+1)%3].core.state
			decoded.quorum, decoded.from, decoded.to = sender.snapshot.quorum, sender.id, n.core.state.id
			if chunk, ok := decoded.body.(chunkBody); ok {
				chunk.snapshot.quorum, chunk.snapshot.members.retired = decoded.quorum, nil
				chunk.snapshot.members.voters, chunk.snapshot.members.learners = []raftID{decoded.from}, []raftID{decoded.to}
				decoded.body = chunk
			}
			if err := n.core.Receive(decoded.encode()); err != nil {
				t.Fatal(err)
			}
			drain(n)
		}
	})
}

// drain lets a node work on its own for a while, with a StateMachine that accepts everything.
func drain(n *simNode) {
	writes, tasks := len(n.writes), len(n.tasks)
	for range 3 * electionTicks {
		out := n.core.Output()
		n.core.Stored(writes + len(out.Writes))
		for range tasks + len(out.Tasks) {
			n.core.Applied(TaskResult{})
		}
		writes, tasks = 0, 0
		n.core.Tick()
		n.core.Status()
	}
}

func FuzzState(f *testing.F) {
	id := raftID(1<<32 | 1)
	f.Add(state{id: id, term: 1}.encode())
	f.Add(state{id, 5, id, 9, excludedDiverged, firstSnapshot(id, []raftID{id}, 4, 7, []byte("data")).snapshotMeta}.encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		if len(data) >= 4 { // repair the checksum, which the fuzzer would never find
			data = slices.Clone(data[:len(data)-4])
			data = binary.BigEndian.AppendUint32(data, crc32.Checksum(data, castagnoli))
		}
		s, err := decodeState(data)
		if err != nil {
			return
		}
		if again, err := decodeState(s.encode()); err != nil || !reflect.DeepEqual(again, s) {
			t.Fatalf("%+v was decoded as %+v, %v", s, again, err)
		}
	})
}
