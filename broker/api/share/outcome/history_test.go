package outcome

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

func TestHistoryNeverReportsAWrongOutcome(t *testing.T) {
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(seed, 0))
		want, h, j := make([]Range, 100+rng.IntN(4000)), Since(0), &Journal{}
		store := func() {
			written, err := Decode(j.Encode())
			if err != nil {
				t.Fatal(err)
			}
			h, j = h.Merge(written).Merge(written), &Journal{}
		}
		for _, pair := range rng.Perm(len(want) / 2) {
			r := Range{int64(2 * pair), int64(2*pair + 1), Outcome(rng.IntN(int(Count))), rng.IntN(3) == 0}
			if r.Outcome != Accepted {
				want[r.First], want[r.Last] = r, r
				j.Add(r)
			}
			if rng.IntN(50) == 0 {
				store()
			}
		}
		store()
		for offset, w := range want {
			got, certainty := h.Lookup(int64(offset))
			if certainty == Known && (got.Outcome != w.Outcome || got.DeadLetter != w.DeadLetter) || certainty == NotGivenUp && w.Outcome.Lost() {
				t.Fatalf("seed %d: offset %d is %+v with certainty %d, want %+v", seed, offset, got, certainty, w)
			}
			if _, certainty = h.WithoutRanges().Lookup(int64(offset)); certainty == Known && w.Outcome != Accepted {
				t.Fatalf("seed %d: offset %d counts as accepted without the ranges", seed, offset)
			}
		}
	}
}

func TestExpirationsDoNotEvictARecordThatWasGivenUp(t *testing.T) {
	j := &Journal{}
	j.Add(Range{Outcome: Rejected})
	for offset := int64(2); offset <= 20_000; offset += 2 {
		j.Add(Range{First: offset, Last: offset, Outcome: Expired})
	}
	for offset, want := range map[int64]Certainty{0: Known, 1: NotGivenUp, 2: NotGivenUp, 19_999: Known, 20_000: Known} {
		if got, certainty := j.Lookup(offset); certainty != want || offset == 0 && got.Outcome != Rejected {
			t.Errorf("offset %d is %+v with certainty %d, want %d", offset, got, certainty, want)
		}
	}
	if j.Dropped[Expired] != 10_000 || j.RangeBytes() > 2<<10 {
		t.Errorf("%d expirations take %d bytes", j.Dropped[Expired], j.RangeBytes())
	}
}

func FuzzDecode(f *testing.F) {
	j := &Journal{}
	j.Add(Range{3, 9, LimitReached, true})
	f.Add(j.Encode())
	f.Add(Since(7).Encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		h, err := Decode(data)
		if err != nil {
			return
		}
		Since(0).Merge(h).Lookup(5)
		if again, err := Decode(h.Encode()); err != nil || !bytes.Equal(again.Encode(), h.Encode()) {
			t.Errorf("%x does not survive encoding: %v", data, err)
		}
	})
}
