package group

import (
	"encoding/hex"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/broker/meta"
	"millrace/net/server"
	"millrace/net/wire"
)

// newMirrorBench returns a bench whose topic t1 is a copy in the copier m.
func newMirrorBench(t *testing.T) *bench {
	b := newImageBench(t, nil)
	b.configureCopy(config.CopiedByConfig, "m")
	return b
}

func (b *bench) configureCopy(key, value string) {
	b.changeImage(&meta.ConfigRecord{Resource: meta.Resource{Type: meta.TopicResource, Name: "t1"}, Key: key, Value: &value})
}

// copyOf returns a Copy for partition 0 of t1 in the group g, which was read at the present time.
func (b *bench) copyOf(offset int64) *Copy {
	return &Copy{Copier: "m", Group: "g", ReadMs: b.clock.UnixMilli(), Positions: []CopiedPosition{{Topic: b.image.Topic("t1").ID, Offset: offset}}}
}

// wantCopied sends c as a node, and checks its error and the offset that the group then has.
func (b *bench) wantCopied(what string, c *Copy, want *kerr.Error, offset int64) {
	b.t.Helper()
	code := int16(-1)
	b.s.OffsetCommit(server.Client{}, c.Request(), func(resp *kmsg.OffsetCommitResponse) { code = resp.Topics[0].Partitions[0].ErrorCode })
	b.settle()
	if got := b.committed("g", "t1", 0); kerr.TypedErrorForCode(code) != want || got != offset {
		b.t.Fatalf("%s: got the code %d and the offset %d, want %v and %d", what, code, got, want, offset)
	}
}

func TestAnEarlierReadOfTheSourceDoesNotReplaceALaterOne(t *testing.T) {
	b := newMirrorBench(t)
	higher, same := b.copyOf(9), b.copyOf(5)
	b.advance(time.Second)
	b.wantCopied("the later read", b.copyOf(5), nil, 5)
	b.restart()
	b.wantCopied("an earlier read", higher, kerr.UnstableOffsetCommit, 5)
	b.wantCopied("an earlier read of the same offset", same, nil, 5)

	capped := b.copyOf(3)
	capped.Positions[0].Capped = true
	b.wantCopied("an old high watermark", capped, nil, 5)
	b.wantCopied("a reset", b.copyOf(3), nil, 3)
	b.clock = b.clock.Add(-time.Hour)
	b.wantCopied("after the clock was set back", b.copyOf(4), nil, 4)
}

func TestOnlyTheMirrorThatCopiesATopicSetsItsOffsets(t *testing.T) {
	b := newMirrorBench(t)
	other := b.copyOf(5)
	other.Copier = "other"
	b.wantCopied("another mirror", other, kerr.InvalidTopicException, -1)
	if groups := b.listed(); len(groups) > 0 {
		t.Fatalf("a refused copy has created the groups %q", groups)
	}
	b.wantCopied("its own mirror", b.copyOf(5), nil, 5)
	b.configureCopy(config.CopyEndingConfig, "true")
	b.wantCopied("during the promotion", b.copyOf(6), kerr.InvalidTopicException, 5)
}

func TestACopiedOffsetOutlastsAnyOutageOfTheSource(t *testing.T) {
	b := newMirrorBench(t)
	b.wantCopied("the last read of the source", b.copyOf(5), nil, 5)
	afterAYear := func() int64 {
		b.clock = b.clock.Add(365 * 24 * time.Hour)
		b.s.expireOffsets()
		b.settle()
		return b.committed("g", "t1", 0)
	}
	if got := afterAYear(); got != 5 {
		t.Errorf("the offset in the copy is %d", got)
	}
	b.configureCopy(config.CopiedByConfig, "")
	if got := afterAYear(); got != -1 {
		t.Errorf("the offset is still %d, although nobody has used it since the promotion", got)
	}
}

func TestACopyLeavesTheWorkOfLocalConsumersAlone(t *testing.T) {
	b := newMirrorBench(t)
	b.commit(commitRequest("g", "", -1, "t1", 0, 5))
	b.wantCopied("a lower offset", b.copyOf(4), nil, 5)
	deletion := b.copyOf(0)
	deletion.Action = DeletePosition
	b.wantCopied("a deletion", deletion, nil, 5)
	b.txnCommit(1, 0, 6)
	b.wantCopied("during a transaction", b.copyOf(7), kerr.UnstableOffsetCommit, 5)
	b.endTxn(1, true)
	b.wantCopied("a higher offset", b.copyOf(7), nil, 7)
	b.stable("g", 1)
	b.wantCopied("with a member", b.copyOf(8), kerr.NonEmptyGroup, 7)

	rewind := b.copyOf(2)
	rewind.Action, rewind.Positions[0].FailbackMs = RewindPosition, b.clock.UnixMilli()+1
	b.wantCopied("a cut", rewind, nil, 2)
}

// Nodes of two versions exchange these bytes, and a later version reads the records.
func TestTheFieldsOfMirrorsKeepTheirBytes(t *testing.T) {
	want := func(what string, got []byte, want string) {
		t.Helper()
		if hex.EncodeToString(got) != want {
			t.Errorf("%s has the bytes %x, want %s", what, got, want)
		}
	}
	c := Copy{Copier: "m", Share: true, Action: RewindPosition, ReadMs: 3, Positions: []CopiedPosition{{Capped: true, FailbackMs: 4, CutEpoch: 5}}}
	req := c.Request()
	want("a copy", wire.TaggedField(&req.UnknownTags, copyTag), "026d"+"02"+"01"+"0000000000000003")
	want("its partition", wire.TaggedField(&req.Topics[0].Partitions[0].UnknownTags, copyTag), "01"+"0000000000000004"+"00000005")
	listing := Listing{"m", []int32{1}, []string{"g"}}.Request().(*kmsg.OffsetFetchRequest)
	want("a listing", wire.TaggedField(&listing.UnknownTags, copyTag), "026d"+"0200000001"+"020267")
	const id = "01000000000000000000000000000000"
	want("a listed group", ListedGroup{"g", true, false, []StoredPosition{{meta.ID{1}, 2, 3, 4, 5, true, 6}}}.appendTo(nil),
		"0267"+"0100"+"02"+id+"00000002"+"0000000000000003"+"00000004"+"0000000000000005"+"01"+"0000000000000006")
	want("a copied offset", offsetRecord("g", "t", 0, offset{offset: 2, leaderEpoch: -1, copied: true, commitMs: 3, expireMs: -1, topicID: [16]byte{1}}).Value,
		"0004"+"0000000000000002"+"ffffffff"+"01"+"0000000000000003"+"02"+"0010"+id+"f54e0101")
	want("a start mark", (&storedTopic{startMarks: map[int32]startMark{1: {true, 2, 3}}}).appendMarks(nil),
		"01"+"f54e16"+"02"+"00000001"+"01"+"0000000000000002"+"0000000000000003")
}
