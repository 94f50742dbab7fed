package stream

import (
	"bytes"
	"maps"
	"slices"
	"testing"

	"millrace/net/wire/wiretest"
	"millrace/replication/election"
	"millrace/replication/isr"
)

func goldenRecords() map[string]record {
	message := func(kind isr.MessageKind) record {
		return record{typ: messageRecord, lane: 1, partition: election.PartitionID{Topic: election.UUID{2, 15: 3}, Index: 4}, message: isr.Message{
			Kind: kind, Subscription: isr.Subscription{LeaderEpoch: 5, BrokerEpoch: 6, Number: 7},
			LastEpoch: 8, Offset: 9, EndOffset: 10, HighWatermark: 11, LogStartOffset: 12,
		}}
	}
	frame := func(c codec, wireSize int) record {
		r := message(isr.Frame)
		r.codec, r.size, r.wireSize = c, 1000, wireSize
		return r
	}
	return map[string]record{
		"hello":          {typ: helloRecord, streamID: 13, codec: codecAuto, creditBytes: 14},
		"hello, least":   {typ: helloRecord, creditBytes: 1},
		"keep-alive":     {typ: keepAliveRecord},
		"credit":         {typ: creditRecord, lane: 15, creditBytes: 16},
		"credit request": {typ: creditRequestRecord, lane: 17},
		"starved":        {typ: starvedRecord, starved: 18},
		"starved, zero":  {typ: starvedRecord},
		"subscribe":      message(isr.Subscribe),
		"progress":       message(isr.Progress),
		"progress, zero": {typ: messageRecord, message: isr.Message{Kind: isr.Progress}},
		"progress, slow": {typ: messageRecord, message: isr.Message{Kind: isr.Progress, Disk: isr.Disk{Slow: true}}},
		"progress, full": {typ: messageRecord, message: isr.Message{Kind: isr.Progress, Disk: isr.Disk{NearlyFull: true}}},
		"unsubscribe":    message(isr.Unsubscribe),
		"corrupt":        message(isr.Corrupt),
		"diverged":       message(isr.Diverged),
		"out of range":   message(isr.OutOfRange),
		"frame":          frame(codecNone, 1000),
		"frame, s2":      frame(codecS2, 19),
		"frame, zstd":    frame(codecZstd, 20),
		"frame, empty":   {typ: messageRecord, lane: 1, message: isr.Message{Kind: isr.Frame}},
	}
}

func TestRecordsMatchTheGoldenBytes(t *testing.T) {
	g, records := wiretest.Open(t), goldenRecords()
	for _, name := range slices.Sorted(maps.Keys(records)) {
		wiretest.Check(g, name, records[name], func(r record) []byte { return r.appendTo(nil) }, func(b []byte) (r record, err error) {
			var in input
			in.init(bytes.NewReader(b))
			err = in.readRecord(&r)
			return r, err
		})
	}
	wiretest.RequireFieldsSet(t, []any{records}, "isr.Message.From", "isr.Message.To")
}
