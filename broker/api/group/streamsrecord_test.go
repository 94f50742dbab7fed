package group

import (
	"encoding/hex"
	"fmt"
	"testing"

	"millrace/broker/api/group/streams"
	"millrace/net/fair"
)

// kafkaStreamsRecords holds keys and values that the classes of Kafka 4.4.0 have encoded: the topology, the group, the
// member "a", its target, the assignment epoch, and the member's current assignment.
var kafkaStreamsRecords = [][2]string{
	{"0017000167", "0000000000010202300203743101020673746f726500000000000302026b0276000002027202027200000003000001000202000001020000000000"},
	{"0011000167", "000000000007000000000000006302000400000001013a03156e756d2e7374616e6462792e7265706c696361730231001b7261636b2e61776172652e61737369676e6d656e742e74616773057a6f6e6500"},
	{"0013000167000161", "0000026902720263032f680000ea600000000102700102659c400002057a6f6e65027a0000"},
	{"0015000167000161", "000002023002000000000002023002000000010002023002000000020000"},
	{"0014000167", "00000000000701000800000000000004d2"},
	{"0016000167000161", "0000000000060000000502020230020000000001000502000000030202300200000001000102023002000000010100050200000004010100"},
}

func TestStreamsRecordsAreKafkas(t *testing.T) {
	b := newStreamsBench(t)
	sh, _ := b.s.lockShard(fair.Node, "g")
	defer sh.Unlock()
	for _, r := range kafkaStreamsRecords {
		key, _ := hex.DecodeString(r[0])
		value, _ := hex.DecodeString(r[1])
		if err := sh.replay(key, value); err != nil {
			t.Fatal(err)
		}
	}
	g := sh.groups["g"].membership.(*streamsGroup)
	m := g.staticMembers["i"]
	since, _ := m.ActiveSince(streams.Task{Subtopology: "0", Partition: 1})
	got := fmt.Sprintln(g.epoch, g.validatedEpoch, g.settings, g.topology.Topics(), m.epoch, m.state == memberUnrevoked, m.ProcessID, m.Endpoint.Port, m.Tags, since)
	if want := "7 1 {1 zone} [r store t1] 6 true p 40000 map[zone:z] 4\n"; got != want {
		t.Errorf("loaded %q, want %q", got, want)
	}

	g.write(g.record(extraPart, "", appendTopology(newValue(), g.topology)))
	g.mark(groupPart | assignmentPart)
	g.markMember(m, memberPart|targetPart|currentPart)
	written := append(g.changes.records, g.encodeMarked()...)
	for i, want := range kafkaStreamsRecords {
		if got := [2]string{hex.EncodeToString(written[i].Key), hex.EncodeToString(written[i].Value)}; got != want {
			t.Errorf("wrote %s\nwant  %s", got, want)
		}
	}
}
