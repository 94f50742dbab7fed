package share

import (
	"maps"
	"math"
	"testing"

	"pgregory.net/rapid"

	"millrace/broker/api/share/window"
)

func TestParsedAcknowledgementsGiveEachOffsetItsType(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var batches []ackBatch
		want, next := map[int64]int8{}, int64(0)
		for _, types := range rapid.SliceOf(rapid.SliceOfN(rapid.Int8Range(0, int8(window.Renew)), 1, 5)).Draw(t, "types") {
			first, n := next+rapid.Int64Range(0, 2).Draw(t, "gap"), len(types)
			if rapid.Bool().Draw(t, "one type for all") {
				types = types[:1]
			}
			for i := range n {
				want[first+int64(i)] = types[i%len(types)]
			}
			next = first + int64(n)
			batches = append(batches, ackBatch{FirstOffset: first, LastOffset: next - 1, AcknowledgeTypes: types})
		}
		acks, ok := parseAcks(batches, window.Renew)
		got, covered := map[int64]int8{}, 0
		for _, a := range acks {
			for offset := a.First; offset <= a.Last; offset++ {
				got[offset], covered = int8(a.Type), covered+1
			}
		}
		if !ok || !maps.Equal(got, want) || covered != len(want) {
			t.Fatalf("parsed %v, %v, want %v", acks, ok, want)
		}
	})
}

func TestMalformedAcknowledgementsAreRefused(t *testing.T) {
	of := func(first, last int64, types ...int8) ackBatch {
		return ackBatch{FirstOffset: first, LastOffset: last, AcknowledgeTypes: types}
	}
	for name, batches := range map[string][]ackBatch{
		"negative offset": {of(-1, 0, 1)},
		"reversed":        {of(2, 1, 1)},
		"overlap":         {of(0, 1, 1), of(1, 2, 1)},
		"no type":         {of(0, 0)},
		"too few types":   {of(0, math.MaxInt64, 1, 1)},
		"too many types":  {of(0, 0, 1, 1)},
		"negative type":   {of(0, 0, -1)},
		"internal type":   {of(0, 1, 1, int8(window.Undo))},
	} {
		if acks, ok := parseAcks(batches, window.Renew); ok {
			t.Errorf("%s: parsed as %v", name, acks)
		}
	}
}
