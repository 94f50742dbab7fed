package quorum

import (
	"maps"
	"reflect"
	"slices"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"millrace/net/wire/wiretest"
)

func goldenFrames() map[string]frame {
	const quorum, from, to = 1<<32 | 2, 3<<32 | 4, 5<<32 | 6
	raft := func(t pb.MessageType) raftBody {
		return raftBody{&pb.Message{
			From: new(uint64(from)), To: new(uint64(to)), Type: t.Enum(), Term: new(uint64(21)), LogTerm: new(uint64(20)),
			Index: new(uint64(22)), Commit: new(uint64(23)), RejectHint: new(uint64(24)), Reject: new(t == pb.MsgAppResp),
		}}
	}
	voters := []Voter{{ID: raftID(from).node(), Address: "host:1", Directory: [16]byte{25}}}
	app, transfer := raft(pb.MsgApp), raft(pb.MsgVote)
	transfer.Context = []byte(transferContext)
	batches := [][]byte{slices.Clone(noOpBatch), changeBatch(change{kind: listVoters, id: from, listed: voters})}
	for _, kind := range []changeKind{addLearner, promoteLearner, removeMember, demoteVoter} {
		batches = append(batches, changeBatch(change{kind: kind, id: to}))
	}
	for i, b := range batches {
		stamped := appendEntry(nil, &pb.Entry{Term: app.Term, Data: b}, 0)
		app.Entries = append(app.Entries, entryOf(stamped, app.GetIndex()+uint64(i)+1))
	}
	chunk := func(m membership) chunkBody {
		s := snapshotMeta{position: position{index: 26, term: 27, offset: 28}, quorum: quorum, members: m, size: 29, crc: 30}
		return chunkBody{term: 31, snapshot: s, startByte: 19, data: []byte("snapshot")}
	}
	frames := map[string]frame{"hello, zero": {from: from, body: helloBody{}}}
	for name, b := range map[string]body{
		"raft: append": app, "raft: append response": raft(pb.MsgAppResp),
		"raft: heartbeat": raft(pb.MsgHeartbeat), "raft: heartbeat response": raft(pb.MsgHeartbeatResp),
		"raft: pre-vote": raft(pb.MsgPreVote), "raft: pre-vote response": raft(pb.MsgPreVoteResp),
		"raft: vote": raft(pb.MsgVote), "raft: vote response": raft(pb.MsgVoteResp),
		"raft: timeout now": raft(pb.MsgTimeoutNow), "raft: vote in a transfer": transfer,

		"hello":                   helloBody{voters: []NodeID{32, 33}, address: "host:2", directory: [16]byte{34}},
		"refusal: retired":        refusedRetired,
		"refusal: other quorum":   refusedOtherQuorum,
		"refusal: other voters":   refusedOtherVoters,
		"refusal: duplicate":      refusedDuplicate,
		"refusal: lost commits":   refusedLostCommits,
		"chunk":                   chunk(membership{voters: []raftID{from}, learners: []raftID{to}, retired: []raftID{quorum}, listed: voters}),
		"chunk, no listed voters": chunk(membership{voters: []raftID{from}}),
		"chunk ack":               chunkAckBody{index: 35, receivedBytes: 36},
		"chunk ack, zero":         chunkAckBody{},
	} {
		frames[name] = frame{
			quorum: quorum, from: from, to: to, body: b, mark: runMark{7, mark{term: 8, voted: true, index: 9}},
			seenMarks: [2]runMark{{10, mark{term: 11, index: 12}}, {13, mark{term: 14, voted: true, index: 15}}},
		}
	}
	return frames
}

func TestFramesMatchTheGoldenBytes(t *testing.T) {
	g, frames := wiretest.Open(t), goldenFrames()
	for _, name := range slices.Sorted(maps.Keys(frames)) {
		want := frames[name]
		got, err := decodeFrame(g.Bytes(name, want.encode()))
		gotRaft, _ := got.body.(raftBody)
		if wantRaft, ok := want.body.(raftBody); ok && proto.Equal(gotRaft.Message, wantRaft.Message) {
			got.body = want.body // DeepEqual would also compare the library's internal state
		}
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: decoded as %+v, %v; want %+v", name, got, err, want)
		}
	}
	wiretest.RequireFieldsSet(t, []any{frames})
}
