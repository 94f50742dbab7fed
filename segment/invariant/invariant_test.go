package invariant

import "testing"

func TestCheckStopsOnlyWhereItIsEnabled(t *testing.T) {
	defer func() {
		got := recover()
		if want := "invariant: 5 passed 4"; Enabled && got != want || !Enabled && got != nil {
			t.Errorf("enabled %v, got %v", Enabled, got)
		}
	}()
	Check(true, "never")
	Check(5 <= 4, "%d passed %d", 5, 4)
}

func TestMoveRefusesAnIllegalTransitionOnlyWhereItIsEnabled(t *testing.T) {
	door := Transitions[string]{"open": {"closed"}, "closed": {"open", "locked"}}
	state := "open"
	door.Move(&state, "closed")
	door.Move(&state, "locked")
	defer func() {
		if got := recover(); (got != nil) != Enabled {
			t.Errorf("enabled %v, got %v", Enabled, got)
		}
	}()
	door.Move(&state, "open")
}
