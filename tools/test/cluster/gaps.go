package cluster

import (
	"fmt"
	"time"

	"millrace/tools/test/rig/defaults"
)

// A gap is a time in which a counter has not changed. The zero value means that nothing was measured.
type gap struct {
	Duration time.Duration
	// Open means that the counter still stood still when the measurement ended.
	Open bool
}

// gaps has the longest gap of each role.
type gaps map[defaults.Role]gap

func (g gap) String() string {
	switch {
	case g.Duration == 0:
		return "-"
	case g.Open:
		return fmt.Sprintf("> %d", g.Duration/time.Second)
	}
	return fmt.Sprintf("%.1f", g.Duration.Seconds())
}

func (g gap) verdict() string {
	switch {
	case g.Duration == 0:
		return "-"
	case g.Duration < gapTarget:
		return "met"
	}
	return "MISSED"
}

// A gapMeter finds the longest gaps in samples of counters. A gap begins no earlier than the first sample.
type gapMeter struct {
	roleOf   func(counter string) defaults.Role
	counters map[string]counter
	longest  gaps
}

func newGapMeter(roleOf func(counter string) defaults.Role) *gapMeter {
	return &gapMeter{roleOf: roleOf, counters: map[string]counter{}, longest: gaps{}}
}

func (m *gapMeter) sample(values map[string]int64, now time.Time) {
	for name, value := range values {
		c, known := m.counters[name]
		g, role := gap{Duration: now.Sub(c.changed), Open: value == c.value}, m.roleOf(name)
		// Of two counters that stopped together, the one that still stands still counts.
		if longest := m.longest[role].Duration; known && (g.Duration > longest || g.Duration == longest && g.Open) {
			m.longest[role] = g
		}
		if !known || !g.Open {
			m.counters[name] = counter{value: value, changed: now}
		}
	}
}
