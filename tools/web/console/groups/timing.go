package groups

import (
	"cmp"
	"math"

	"millrace/tools/client/admin"
	"millrace/tools/client/display"
)

// These functions give the values by which the columns of a Timing sort.

var unknownTiming = &admin.Timing{LagSeconds: display.None, LastCommitSeconds: display.None}

func secondsBehind(t *admin.Timing) display.Optional { return cmp.Or(t, unknownTiming).LagSeconds }

func commitAge(t *admin.Timing) display.Optional { return cmp.Or(t, unknownTiming).LastCommitSeconds }

func catchUpSeconds(t *admin.Timing) display.Optional {
	switch {
	case t == nil:
		return display.None
	case t.StuckPartitions > 0:
		return math.MaxInt32 + 2
	case t.NotCatchingUp:
		return math.MaxInt32 + 1
	}
	return display.Optional(t.CatchUpSeconds)
}
