package consumed

import "testing"

func TestCursor(t *testing.T) {
	type step struct {
		offset int64
		epoch  int32
		log    logView
		want   verdict
	}
	for name, steps := range map[string][]step{
		"a group appears, advances and is deleted": {
			{-1, -1, logView{10, 0, -1}, missing},
			{4, -1, logView{10, 0, -1}, trusted},
			{10, 0, logView{10, 0, 10}, trusted},
			{-1, -1, logView{10, 0, -1}, missing},
		},
		"the log grows past a position beyond its end": {
			{15, -1, logView{10, 0, -1}, beyondEnd},
			{15, -1, logView{15, 0, -1}, beyondEnd},
			{15, -1, logView{20, 0, -1}, beyondEnd},
			{12, -1, logView{20, 0, -1}, trusted},
		},
		"a new leader waits for the next commit without an epoch": {
			{15, -1, logView{20, 20, -1}, unproven},
			{15, -1, logView{30, 20, -1}, unproven},
			{16, -1, logView{30, 20, -1}, trusted},
		},
		"an unclean election has replaced the records that the group has read": {
			{15, 3, logView{20, 10, 10}, unproven},
			{15, 3, logView{20, 10, 10}, unproven},
			{15, 4, logView{20, 10, 20}, trusted},
		},
		"a new leader has the record that was read":     {{15, 3, logView{20, 20, 20}, trusted}},
		"a new leader has appended the record":          {{25, -1, logView{30, 20, -1}, trusted}},
		"the group had finished before a leader change": {{20, -1, logView{20, 20, -1}, trusted}},
	} {
		var c cursor
		for i, s := range steps {
			c.observe(position{s.offset, s.epoch}, s.log)
			if c.verdict != s.want {
				t.Errorf("%s: step %d: verdict %d, want %d", name, i, c.verdict, s.want)
			}
		}
	}
}
