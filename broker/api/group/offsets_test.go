package group

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/runtest"
)

func TestCommitMetadataComesBackAndIsBounded(t *testing.T) {
	b := newBench(t)
	with := func(metadata *string) *kmsg.OffsetCommitRequest {
		r := commitRequest("g", "", -1, "t1", 0, 7)
		r.Topics[0].Partitions[0].Metadata = metadata
		return r
	}
	fits, tooLong, huge := strings.Repeat("ä", 4096), strings.Repeat("ä", 4097), strings.Repeat("x", 1<<20)
	pair := strings.Repeat("😀", 2049) // two UTF-16 units each
	wantCode(t, "4096 characters", b.commit(with(&fits)), 0)
	fetch := kmsg.NewPtrOffsetFetchRequest()
	fetch.Version = 5
	fetch.Group = "g"
	got := b.fetch(fetch).Topics[0].Partitions[0]
	if *got.Metadata != fits || got.Offset != 7 || got.LeaderEpoch != 5 {
		t.Fatalf("got offset %d epoch %d and %d bytes", got.Offset, got.LeaderEpoch, len(*got.Metadata))
	}
	wantCode(t, "4097 characters", b.commit(with(&tooLong)), 12)
	wantCode(t, "4098 UTF-16 units", b.commit(with(&pair)), 12)
	wantCode(t, "1 MiB", b.commit(with(&huge)), 12)
	wantCode(t, "null", b.commit(with(nil)), 0)
}

func TestRefusedCommitLeavesNoGroup(t *testing.T) {
	b := newBench(t)
	tooLong := strings.Repeat("x", 4097)
	r := commitRequest("g", "", -1, "t1", 0, 7)
	r.Topics[0].Partitions[0].Metadata = &tooLong
	wantCode(t, "commit", b.commit(r), 12)
	b.disk.fail = errDisk
	wantCode(t, "commit on a broken disk", b.commit(commitRequest("g", "", -1, "t1", 0, 7)), 16)
	if n := b.s.Stats().Groups[Empty]; n != 0 {
		t.Fatalf("%d groups", n)
	}
}

func TestCommitsAreCheckedAgainstGroupMembership(t *testing.T) {
	b := newBench(t)
	ids, generation := b.stable("live", 1)
	v8 := func(r *kmsg.OffsetCommitRequest) *kmsg.OffsetCommitRequest { r.Version = 8; return r }
	cases := []struct {
		name string
		req  *kmsg.OffsetCommitRequest
		code int16
	}{
		{"unknown group, no member", commitRequest("new", "", -1, "t1", 0, 1), 0},
		{"unknown group, member without generation", commitRequest("new2", "x", -1, "t1", 0, 1), 0},
		{"unknown group, generation, v8", v8(commitRequest("new3", "x", 3, "t1", 0, 1)), 22},
		{"unknown group, generation, v9", commitRequest("new3", "x", 3, "t1", 0, 1), 69},
		{"the group without a name", commitRequest("", "", -1, "t1", 0, 1), 0},
		{"live group, no member", commitRequest("live", "", -1, "t1", 0, 1), 25},
		{"live group, member without generation", commitRequest("live", ids[0], -1, "t1", 0, 1), 22},
		{"live group, stranger", commitRequest("live", "x", generation, "t1", 0, 1), 25},
		{"live group, old generation", commitRequest("live", ids[0], generation-1, "t1", 0, 1), 22},
		{"live group, member", commitRequest("live", ids[0], generation, "t1", 0, 1), 0},
		{"unknown topic", commitRequest("new", "", -1, "t9", 0, 1), 3},
		{"unknown partition", commitRequest("new", "", -1, "t1", 4, 1), 3},
		{"negative partition", commitRequest("new", "", -1, "t1", -1, 1), 3},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) { wantCode(t, "commit", b.commit(c.req), c.code) })
	}
}

func TestEmptyCommitSucceedsAndMakesNoGroup(t *testing.T) {
	b := newBench(t)
	r := kmsg.NewPtrOffsetCommitRequest()
	r.Version, r.Group, r.Generation = 9, "g", -1
	if got := b.commitAsync(r).get(); len(got.Topics) != 0 {
		t.Fatalf("response %+v", got)
	}
	topic := kmsg.NewOffsetCommitRequestTopic()
	topic.Topic = "t1"
	r.Topics = append(r.Topics, topic)
	if got := b.commitAsync(r).get(); len(got.Topics) != 0 {
		t.Fatalf("response %+v", got)
	}
	if n := b.s.Stats().Groups[Empty]; n != 0 {
		t.Fatalf("%d groups", n)
	}
}

// A commit past the end of the log is the client's business; it comes back as it is.
func TestCommitPastTheLogEndIsKept(t *testing.T) {
	b := newBench(t)
	wantCode(t, "commit", b.commit(commitRequest("g", "", -1, "t1", 0, 1<<40)), 0)
	if got := b.committed("g", "t1", 0); got != 1<<40 {
		t.Fatalf("offset %d", got)
	}
}

func TestCommitIsAnsweredAndVisibleOnlyWhenWritten(t *testing.T) {
	b := newBench(t)
	b.commit(commitRequest("g", "", -1, "t1", 0, 1))
	b.disk.hold = true
	f := b.commitAsync(commitRequest("g", "", -1, "t1", 0, 2))
	if f.done() || b.written("g", "t1", 0) != 1 {
		t.Fatal("visible before it is written")
	}
	b.disk.hold = false
	b.settle()
	f.get()
	if got := b.committed("g", "t1", 0); got != 2 {
		t.Fatalf("offset %d", got)
	}
}

func TestQueuedCommitsShareOneAppendAndKeepTheirOrder(t *testing.T) {
	b := newBench(t, func(c *Config) { c.OffsetsTopicPartitions = 1 })
	b.disk.hold = true
	var fs []*future[*kmsg.OffsetCommitResponse]
	for i := range int64(100) {
		fs = append(fs, b.commitAsync(commitRequest("g", "", -1, "t1", 0, i)))
	}
	b.disk.hold = false
	b.settle()
	for _, f := range fs {
		f.get()
	}
	if n := len(b.disk.partitions[0].batches); n != 2 { // the first alone, the others behind it
		t.Fatalf("%d batches", n)
	}
	if got := b.committed("g", "t1", 0); got != 99 {
		t.Fatalf("offset %d", got)
	}
}

func TestCommitThatTakesTooLongIsAnswered(t *testing.T) {
	b := newBench(t)
	b.disk.hold = true
	f := b.commitAsync(commitRequest("g", "", -1, "t1", 0, 1))
	b.advance(2 * time.Second)
	late := b.commitAsync(commitRequest("g", "", -1, "t1", 0, 2))
	b.advance(3 * time.Second)
	wantCode(t, "commit", f.get().Topics[0].Partitions[0].ErrorCode, 15)
	if late.done() {
		t.Fatal("answered before its time")
	}
	b.disk.hold = false
	b.settle()
	wantCode(t, "commit in time", late.get().Topics[0].Partitions[0].ErrorCode, 0)
}

func TestAppendErrorsAsClientsSeeThem(t *testing.T) {
	for _, c := range []struct {
		err  error
		code int16
	}{
		{errDisk, 16}, {kerr.KafkaStorageError, 16}, {kerr.NotLeaderForPartition, 16},
		{kerr.NotEnoughReplicas, 15}, {kerr.RequestTimedOut, 15}, {kerr.UnknownTopicOrPartition, 15},
		{kerr.MessageTooLarge, -1},
	} {
		b := newBench(t)
		b.disk.fail = c.err
		wantCode(t, c.err.Error(), b.commit(commitRequest("g", "", -1, "t1", 0, 1)), c.code)
		if got := b.committed("g", "t1", 0); got != -1 {
			t.Fatalf("failed commit is visible: %d", got)
		}
	}
}

func TestCommitByTopicID(t *testing.T) {
	b := newBench(t)
	by := func(id byte) *kmsg.OffsetCommitRequest {
		r := commitRequest("g", "", -1, "", 0, 4)
		r.Version = 10
		r.Topics[0].TopicID = [16]byte{id}
		return r
	}
	wantCode(t, "no id", b.commit(by(0)), 100)
	wantCode(t, "unknown id", b.commit(by(9)), 100)
	wantCode(t, "id of t1", b.commit(by(1)), 0)
	if got := b.committed("g", "t1", 0); got != 4 {
		t.Fatalf("offset %d", got)
	}
	fetch := kmsg.NewPtrOffsetFetchRequest()
	fetch.Version = 10
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group = "g"
	fetch.Groups = append(fetch.Groups, g)
	all := b.fetch(fetch).Groups[0].Topics
	if len(all) != 1 || all[0].TopicID != [16]byte{1} || all[0].Partitions[0].Offset != 4 {
		t.Fatalf("all: %+v", all)
	}
	for id, want := range map[byte]int16{1: 0, 9: 100} {
		topic := kmsg.NewOffsetFetchRequestGroupTopic()
		topic.TopicID, topic.Partitions = [16]byte{id}, []int32{0}
		fetch.Groups[0].Topics = []kmsg.OffsetFetchRequestGroupTopic{topic}
		wantCode(t, "fetch", b.fetch(fetch).Groups[0].Topics[0].Partitions[0].ErrorCode, want)
	}
}

// OffsetFetch answers in the form of each version.
func TestOffsetFetchOfMissingOffsets(t *testing.T) {
	b := newBench(t)
	for v := int16(1); v <= 7; v++ {
		r := kmsg.NewPtrOffsetFetchRequest()
		r.Version, r.Group = v, "nope"
		topic := kmsg.NewOffsetFetchRequestTopic()
		topic.Topic, topic.Partitions = "nope", []int32{0, 77}
		r.Topics = append(r.Topics, topic)
		got := b.fetch(r)
		for _, p := range got.Topics[0].Partitions {
			if got.ErrorCode != 0 || p.ErrorCode != 0 || p.Offset != -1 || p.LeaderEpoch != -1 || *p.Metadata != "" {
				t.Fatalf("version %d: %+v", v, p)
			}
		}
		r.Topics = nil
		if got := b.fetch(r); len(got.Topics) != 0 || got.ErrorCode != 0 {
			t.Fatalf("version %d, all topics: %+v", v, got)
		}
	}
}

func TestOffsetFetchOfSeveralGroups(t *testing.T) {
	b := newBench(t)
	b.commit(commitRequest("a", "", -1, "t1", 1, 1))
	b.commit(commitRequest("b", "", -1, "t2", 2, 2))
	r := kmsg.NewPtrOffsetFetchRequest()
	r.Version = 8
	for _, name := range []string{"a", "b", "c"} {
		g := kmsg.NewOffsetFetchRequestGroup()
		g.Group = name
		r.Groups = append(r.Groups, g)
	}
	got := b.fetch(r).Groups
	if len(got) != 3 || got[0].Topics[0].Topic != "t1" || got[1].Topics[0].Partitions[0].Offset != 2 || len(got[2].Topics) != 0 {
		t.Fatalf("got %+v", got)
	}
}

func TestOffsetDelete(t *testing.T) {
	b := newBench(t)
	del := func(group string, partitions ...int32) *kmsg.OffsetDeleteResponse {
		r := kmsg.NewPtrOffsetDeleteRequest()
		r.Group = group
		for _, name := range []string{"t1", "t2", "t9"} {
			topic := kmsg.NewOffsetDeleteRequestTopic()
			topic.Topic = name
			for _, p := range partitions {
				topic.Partitions = append(topic.Partitions, kmsg.OffsetDeleteRequestTopicPartition{Partition: p})
			}
			r.Topics = append(r.Topics, topic)
		}
		f := &future[*kmsg.OffsetDeleteResponse]{t: t, what: "OffsetDelete"}
		b.s.OffsetDelete(b.client(), r, f.set)
		b.settle()
		return f.get()
	}
	wantCode(t, "unknown group", del("nope", 0).ErrorCode, 69)
	wantCode(t, "no group name", del("", 0).ErrorCode, 24)
	ids, generation := b.stable("g", 1)
	b.commit(commitRequest("g", ids[0], generation, "t1", 0, 1))
	b.commit(commitRequest("g", ids[0], generation, "t2", 0, 1))
	r := del("g", 0, 99)
	for i, want := range [][]int16{{86, 3}, {0, 3}, {3, 3}} { // its members consume t1
		for j, code := range want {
			wantCode(t, r.Topics[i].Topic, r.Topics[i].Partitions[j].ErrorCode, code)
		}
	}
	if b.committed("g", "t1", 0) != 1 || b.committed("g", "t2", 0) != -1 {
		t.Fatal("wrong offset deleted")
	}
	b.leave("g", named(ids[0]))
	wantCode(t, "empty group", del("g", 0).Topics[0].Partitions[0].ErrorCode, 0)
	b.restart()
	if b.committed("g", "t1", 0) != -1 {
		t.Fatal("offset is back after a restart")
	}
}

func TestOffsetDeleteNeedsToKnowWhatMembersConsume(t *testing.T) {
	b := newBench(t)
	join := joinRequest("g", b.newID("g"))
	join.ProtocolType = "connect"
	b.join(join)
	r := kmsg.NewPtrOffsetDeleteRequest()
	r.Group = "g"
	f := &future[*kmsg.OffsetDeleteResponse]{t: t, what: "OffsetDelete"}
	b.s.OffsetDelete(b.client(), r, f.set)
	wantCode(t, "group of connect workers", f.get().ErrorCode, 68)
}

// Offsets of a deleted topic are gone, and do not serve its successor.
func TestOffsetsOfADeletedTopicAreGone(t *testing.T) {
	b := newBench(t)
	b.commit(commitRequest("g", "", -1, "t1", 0, 5))
	b.commit(commitRequest("g", "", -1, "t2", 0, 6))
	b.disk.topics["t1"] = fakeTopic{[16]byte{11}, 4} // deleted and created again
	if got := b.committed("g", "t1", 0); got != -1 {
		t.Fatalf("offset %d of the old topic", got)
	}
	b.s.TopicsDeleted("t1")
	b.settle()
	b.restart()
	if b.committed("g", "t1", 0) != -1 || b.committed("g", "t2", 0) != 6 {
		t.Fatal("wrong offsets after a restart")
	}
	if n := b.s.Stats().Offsets; n != 1 {
		t.Fatalf("%d offsets", n)
	}
}

// The metadata log takes no other change meanwhile.
func TestVeryManyTopicsAreForgottenQuickly(t *testing.T) {
	runtest.SkipIfShort(t)
	b := newBench(t)
	for i := range 20_000 {
		b.commit(commitRequest(fmt.Sprint("g", i), "", -1, "t1", 0, 5))
	}
	names := []string{"t1"}
	for i := range 10_000 {
		names = append(names, fmt.Sprint("without offsets ", i))
	}
	delete(b.disk.topics, "t1")
	start := time.Now()
	b.s.TopicsDeleted(names...)
	if took := time.Since(start); took > 10*time.Second { // minutes, if each topic is looked for by itself
		t.Errorf("it took %v", took)
	}
	b.settle()
	if n := b.s.Stats().Offsets; n != 0 {
		t.Errorf("%d offsets", n)
	}
}

func TestACommitInFlightIsDeletedWithItsTopic(t *testing.T) {
	b := newBench(t)
	b.disk.hold = true
	f := b.commitAsync(commitRequest("g", "", -1, "t1", 0, 5))
	delete(b.disk.topics, "t1")
	b.s.TopicsDeleted("t1")
	b.disk.hold = false
	b.settle()
	f.get()
	if n := b.s.Stats().Offsets; n != 0 {
		t.Fatalf("%d offsets", n)
	}
}

func TestACommitForARecreatedTopicIsKept(t *testing.T) {
	b := newBench(t)
	b.disk.hold = true
	old := b.commitAsync(commitRequest("g", "", -1, "t1", 0, 5))
	b.disk.topics["t1"] = fakeTopic{[16]byte{11}, 4} // deleted and created again
	b.s.TopicsDeleted("t1")
	now := b.commitAsync(commitRequest("g", "", -1, "t1", 0, 7))
	b.disk.hold = false
	b.settle()
	old.get()
	wantCode(t, "commit for the new topic", now.get().Topics[0].Partitions[0].ErrorCode, 0)
	if got := b.committed("g", "t1", 0); got != 7 {
		t.Errorf("offset %d", got)
	}
	b.restart()
	if got := b.committed("g", "t1", 0); got != 7 {
		t.Errorf("offset %d after a restart", got)
	}
}

// What does not fit into a record of the offsets topic must not get there: it could not be read again.
func TestStringsThatNoRecordCanHoldAreRefused(t *testing.T) {
	b := newBench(t)
	long := strings.Repeat("x", 40_000)
	wantCode(t, "commit of a long group", b.commit(commitRequest(long, "", -1, "t1", 0, 5)), 24)
	wantCode(t, "a long group joins", b.join(joinRequest(long, "")).ErrorCode, 24)
	wantCode(t, "long instance id", b.join(staticJoin("g", long)).ErrorCode, 42)
	r := joinRequest("g", "")
	r.Protocols[0].Name = long
	wantCode(t, "long protocol", b.join(r).ErrorCode, 42)
	b.commit(commitRequest("g", "", -1, "t1", 0, 5))
	b.restart()
	if got := b.committed("g", "t1", 0); got != 5 {
		t.Errorf("offset %d", got)
	}
}

// A few bytes each would be answered with the metadata of a commit, or of all commits of a group.
func TestOffsetsNamedAgainAndAgainDoNotFillTheMemory(t *testing.T) {
	b := newBench(t)
	r := commitRequest("g", "", -1, "t1", 0, 5)
	metadata := strings.Repeat("m", 4000)
	r.Topics[0].Partitions[0].Metadata = &metadata
	wantCode(t, "commit", b.commit(r), 0)
	bytes := func(f *kmsg.OffsetFetchRequest) int { return len(b.fetch(f).AppendTo(nil)) }
	f := fetchRequest("t1", 0, "g")
	f.Groups[0].Topics[0].Partitions = make([]int32, 100_000)
	if n := bytes(f); n > 4<<20 {
		t.Errorf("%d bytes for a partition named 100,000 times", n)
	}
	f = fetchRequest("t1", 0, "g")
	f.Groups[0].Topics = nil
	f.Groups = slices.Repeat(f.Groups, 10_000)
	if n := bytes(f); n > 4<<20 {
		t.Errorf("%d bytes for a group named 10,000 times", n)
	}
}

// The process may end between the deletion of a topic and that of its offsets, or a partition may be loading meanwhile. Commits of
// old clients do not say which topic of the name they are for.
func TestARecreatedTopicInheritsNoOffsetsAfterAMissedDeletion(t *testing.T) {
	for name, remove := range map[string]func(b *bench){
		"before a restart": func(b *bench) {
			delete(b.disk.topics, "t1")
			b.restart()
		},
		"while loading": func(b *bench) {
			b.elect(true)
			b.s.TopicsDeleted("t1")
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			for _, topic := range []string{"t1", "t2"} {
				r := commitRequest("g", "", -1, topic, 0, 5)
				r.Version, r.RetentionTimeMillis = 3, 1<<40
				wantCode(t, "OffsetCommit", b.commit(r), 0)
			}
			remove(b)
			b.disk.topics["t1"] = fakeTopic{[16]byte{11}, 4}
			b.settle()
			if one, two := b.committed("g", "t1", 0), b.committed("g", "t2", 0); one != -1 || two != 5 {
				t.Errorf("offsets %d and %d, want -1 and 5", one, two)
			}
		})
	}
}
