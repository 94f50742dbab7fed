package segment_test

import "testing"

// After an unclean election, the records that follow the deleted ones may be of an older epoch.
func TestALowerEpochAfterDeletedRecordsSurvivesACrash(t *testing.T) {
	t.Parallel()
	for _, between := range []string{"nothing", "crash", "shutdown", "truncation and shutdown"} {
		t.Run(between, func(t *testing.T) {
			h := inMemory(t)
			d := h.open()
			l := h.log(d, "t")
			l.appendRange(h.placed(0, 3, 5))
			l.settle()
			if err := l.AdvanceStartOffset(3); err != nil {
				t.Fatal(err)
			}
			switch between {
			case "crash":
				h.crash()
				l = h.log(h.open(), "t")
			case "truncation and shutdown":
				l.truncate(3) // forgets epoch 5
				fallthrough
			case "shutdown":
				if err := d.Close(); err != nil {
					t.Fatal(err)
				}
				l = h.log(h.open(), "t")
			}
			l.appendRange(h.placed(3, 2, 4))
			l.settle()
			h.crash()
			l = h.log(h.open(), "t")
			l.wantOffsets(3, 5)
			if epoch := l.EpochForOffset(3); epoch != 4 || l.Damaged() {
				t.Errorf("epoch %d, damaged: %v", epoch, l.Damaged())
			}
		})
	}
}
