package clock

import (
	"testing"

	"millrace/net/wire/wiretest"
)

func TestMessagesMatchTheGoldenBytes(t *testing.T) {
	g := wiretest.Open(t)
	report, verdict := Report{WallMs: 1, KeptMs: 2}, Verdict{Basis: disputed, TimeMs: 3, EarliestMs: 4, LatestMs: 5}
	wiretest.CheckJSON(g, "report", report)
	wiretest.CheckJSON(g, "report, zero", Report{})
	wiretest.CheckJSON(g, "verdict, disputed", verdict)
	wiretest.CheckJSON(g, "verdict, majority", Verdict{Basis: majority})
	wiretest.CheckJSON(g, "verdict, unopposed", Verdict{Basis: unopposed})
	wiretest.CheckJSON(g, "verdict, undecided", Verdict{Basis: undecided})
	wiretest.RequireFieldsSet(t, []any{report, verdict})
	wiretest.RequireTags(t, report, verdict)
}
