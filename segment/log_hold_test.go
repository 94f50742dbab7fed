package segment_test

import "testing"

func TestRetentionStopsAtTheHoldWhichATruncationLowers(t *testing.T) {
	h := inMemory(t)
	h.cfg.SegmentBytes, h.cfg.RetentionBytes, h.cfg.Holds = 11_000, 10, "a"
	l := filled(t, h, h.open(), 5)
	waitFor(t, func() bool { // retention considers a segment only once it is sealed
		retainUntil(t, l, 0)
		_, wanted := l.Held("a")
		return wanted >= 40
	})
	if held, wanted := l.Held("a"); held != 0 || wanted != 40 {
		t.Errorf("held at %d and wanted %d, expected 0 and 40", held, wanted)
	}
	l.RaiseHold("a", 25)
	retainUntil(t, l, 20)
	if limit := l.LimitToHolds(45); limit != 25 {
		t.Errorf("the limit is %d, expected 25", limit)
	}
	if err := l.Truncate(22); err != nil {
		t.Fatal(err)
	}
	if limit := l.LimitToHolds(22); limit != 20 {
		t.Errorf("the limit is %d after a truncation, expected 20", limit)
	}
}

func TestTheLowestHoldLimitsDeletion(t *testing.T) {
	h := inMemory(t)
	h.cfg.SegmentBytes, h.cfg.RetentionBytes, h.cfg.Holds = 11_000, 10, "a b"
	l := filled(t, h, h.open(), 5)
	l.RaiseHold("a", 35)
	l.RaiseHold("b", 15)
	retainUntil(t, l, 10)
	for name, want := range map[string]int64{"a": 35, "b": 15, "": 15, "unknown": l.LogEndOffset()} {
		if held, _ := l.Held(name); held != want {
			t.Errorf("hold %q is at %d, expected %d", name, held, want)
		}
	}
	l.RaiseHold("b", 45)
	retainUntil(t, l, 30)
}
