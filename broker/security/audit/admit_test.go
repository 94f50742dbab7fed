package audit

import (
	"context"
	"strings"
	"testing"
	"time"
)

func TestOnlyAUserWithManyUnwrittenChangesWaits(t *testing.T) {
	withLog(t, func(t *testing.T, l *Log, m *memory) {
		admitted := func(user string) bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			done, ok := l.Admit(ctx, loggedIn(user, "").User(), 100)
			if ok {
				done()
			}
			return ok
		}
		m.broken.Store(true)
		l.Changed(loggedIn("a", ""), "AlterConfigs", []Resource{{Detail: strings.Repeat("x", admitBelowBytes), Outcome: Success}})
		if admitted("a") || !admitted("b") {
			t.Error("the wrong user waits")
		}
		m.broken.Store(false)
		if !admitted("a") {
			t.Error("the user still waits after the events were written")
		}
	})
}
