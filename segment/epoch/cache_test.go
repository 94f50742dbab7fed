package epoch

import "testing"

func TestEndOffsetForAnEpochMatchesKafka(t *testing.T) {
	c := Cache{[]Entry{{5, 100}, {7, 150}}}
	for _, want := range []struct {
		asked, epoch int32
		end          int64
	}{
		{3, 3, 100}, // its records have expired: nothing was truncated
		{5, 5, 150},
		{6, 5, 150},
		{7, 7, 200},
		{-1, -1, -1},
	} {
		if epoch, end := c.EndOffsetFor(want.asked, 200); epoch != want.epoch || end != want.end {
			t.Errorf("epoch %d: %d ends at %d, want %d at %d", want.asked, epoch, end, want.epoch, want.end)
		}
	}
	if epoch, end := new(Cache).EndOffsetFor(3, 200); epoch != -1 || end != -1 {
		t.Errorf("no epochs: %d, %d", epoch, end)
	}
}

func FuzzLeaderEpochs(f *testing.F) {
	f.Add([]byte("0\n2\n0 0\n3 120\n"))
	f.Add([]byte("0\n0\n"))
	f.Add([]byte("0\n2\n3 0\n3 120\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := Parse(b)
		if err != nil {
			return
		}
		again, err := Parse(c.Format())
		if err != nil || len(again.entries) != len(c.entries) {
			t.Fatalf("formatted and read: %v", err)
		}
	})
}
