package fair

import (
	"log/slog"
	"strings"
	"testing"
)

func TestARefusalNamesTheLimitAndIsLoggedOnce(t *testing.T) {
	var out strings.Builder
	l := Ledger{Name: "some.limit", Size: 100, Logger: slog.New(slog.NewTextHandler(&out, nil))}
	var own, other Holding
	l.Set(&own, Holding{bob, 60})
	l.Set(&other, Holding{alice, 20})
	for range 3 {
		err := l.Grow(&other, bob, 1, 0)
		if err == nil || !strings.Contains(err.Error(), "some.limit") || l.Held(alice) != 20 || l.Held(bob) != 60 {
			t.Fatalf("%v; the users hold %d and %d", err, l.Held(alice), l.Held(bob))
		}
	}
	if strings.Count(out.String(), "user=User:bob") != 1 {
		t.Errorf("log: %s", &out)
	}
}
