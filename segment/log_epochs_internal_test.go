package segment

import "testing"

func TestTheEndOfAnEpochAsKafkaTellsIt(t *testing.T) {
	c := epochCache{[]epochEntry{{5, 100}, {7, 150}}}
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
		if epoch, end := c.endOffset(want.asked, 200); epoch != want.epoch || end != want.end {
			t.Errorf("epoch %d: %d ends at %d, want %d at %d", want.asked, epoch, end, want.epoch, want.end)
		}
	}
	if epoch, end := new(epochCache).endOffset(3, 200); epoch != -1 || end != -1 {
		t.Errorf("no epochs: %d, %d", epoch, end)
	}
}
