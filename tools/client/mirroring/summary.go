package mirroring

import (
	"fmt"
	"slices"

	"millrace/broker/feature/mirror/mirrors"
	"millrace/tools/client/display"
)

// caughtUpMs is the lag up to which a copy counts as current.
const caughtUpMs = 2000

// State returns the state of the partitions that most need attention, or otherwise the mirror's own.
func State(m mirrors.Mirror) mirrors.State {
	for _, state := range []mirrors.State{mirrors.Stopped, mirrors.Failing, mirrors.Cutting} {
		if m.Counts[state] > 0 {
			return state
		}
	}
	return m.State
}

// NeedsAttention reports whether a mirror fails to copy something.
func NeedsAttention(m mirrors.Mirror) bool {
	return m.Counts[mirrors.Stopped]+m.Counts[mirrors.Failing]+len(m.Problems) > 0
}

// IsActive reports whether a mirror still has a progress to show.
func IsActive(m mirrors.Mirror) bool { return m.State == mirrors.Copying || m.State == mirrors.Paused }

// LagUnknown reports whether a progress is empty only because the failing partitions have not reported theirs.
func LagUnknown(state mirrors.State, p mirrors.Progress) bool {
	return state == mirrors.Failing && p.LagRecords == 0 && p.LagMs == 0
}

// Partitions counts the partitions of a mirror.
func Partitions(m mirrors.Mirror) (n int) {
	for _, count := range m.Counts {
		n += count
	}
	return n
}

// Percent returns the share of the source's known records that are copied. It is 100 only if none is missing.
func Percent(m mirrors.Mirror) int {
	switch p := m.Progress; {
	case p.LagRecords > 0:
		return min(int(100*float64(p.Records)/(float64(p.Records)+float64(p.LagRecords))), 99)
	case p.Records == 0 && (p.LagMs > 0 || hasUnknownEnd(m)):
		return 0
	case hasUnknownEnd(m):
		return 99
	}
	return 100
}

func hasUnknownEnd(m mirrors.Mirror) bool {
	return slices.ContainsFunc(m.Topics, func(t mirrors.Topic) bool {
		return slices.ContainsFunc(t.Partitions, func(p mirrors.Partition) bool { return p.SourceEnd < 0 && p.State != mirrors.Promoted })
	})
}

// TimeLeft says how long the copy needs to catch up.
func TimeLeft(m mirrors.Mirror) string {
	switch p := m.Progress; {
	case State(m) != mirrors.Copying || hasUnknownEnd(m) || p.RemainingMs < 0 || p.LagRecords == 0 && p.LagMs >= caughtUpMs:
		return "unknown"
	case p.RemainingMs == 0 && p.LagRecords == 0:
		return "none"
	}
	return display.Duration(max(m.Progress.RemainingMs, 1000))
}

// Product names the software of a source.
func Product(isMillrace bool) string {
	if isMillrace {
		return "Millrace"
	}
	return "Kafka"
}

// Others counts what a mirror copies besides topics.
func Others(o mirrors.Others) string {
	return fmt.Sprintf("%s, %s and %s", display.Plural(o.Groups, "group"), display.Plural(o.ACLs, "ACL"), display.Plural(o.Quotas, "quota"))
}

// Lines returns a line for each distinct message, which begins with the topics that it is about.
func Lines(notes []mirrors.Note) (lines []string) {
	var messages []string
	subjects := map[string][]string{}
	for _, n := range notes {
		known, seen := subjects[n.Message]
		if !seen {
			messages = append(messages, n.Message)
		}
		if n.Topic != "" {
			known = append(known, n.Topic)
		}
		subjects[n.Message] = known
	}
	for _, message := range messages {
		if names := slices.Compact(subjects[message]); len(names) > 0 {
			message = Names(names) + ": " + message
		}
		lines = append(lines, message)
	}
	return lines
}

// maxNames is the number of names in one line.
const maxNames = 10

// Names lists the first names, and counts the others.
func Names(names []string) string { return mirrors.JoinNames(names, maxNames) }

// Reasons returns a line for each distinct reason why partitions are in a state.
func Reasons(m mirrors.Mirror, state mirrors.State) []string {
	return partitionLines(m, func(_ mirrors.Topic, p mirrors.Partition) string {
		if p.State != state {
			return ""
		}
		return p.Reason
	})
}

// Skips describes the offsets that will never be copied. It needs all partitions.
func Skips(m mirrors.Mirror) []string {
	return partitionLines(m, func(_ mirrors.Topic, p mirrors.Partition) string {
		if p.Skipped == 0 {
			return ""
		}
		return display.Plural(p.Skipped, "offset")
	})
}

// Cuts describes the records that a failback has removed, and where they are. It needs all partitions.
func Cuts(m mirrors.Mirror) []string {
	return partitionLines(m, func(t mirrors.Topic, p mirrors.Partition) string {
		if p.Cut == nil || p.Cut.End <= p.Cut.Offset && p.Cut.Saved == 0 {
			return ""
		}
		cut := "no offsets cut"
		if common := max(p.Cut.Common, p.Cut.Offset); p.Cut.End > common {
			cut = fmt.Sprintf("offsets %d to %d cut", common, p.Cut.End-1)
		}
		if p.Cut.Offset < p.Cut.Common {
			cut += fmt.Sprintf(", copied again from offset %d", p.Cut.Offset)
		}
		if p.Cut.Saved == 0 {
			return cut + ", no records to save"
		}
		return fmt.Sprintf("%s, %s saved in the topic %s", cut, display.Plural(p.Cut.Saved, "record"), t.CutTopic)
	})
}

// partitionLines is Lines for the partitions of which describe returns a text.
func partitionLines(m mirrors.Mirror, describe func(mirrors.Topic, mirrors.Partition) string) []string {
	var notes []mirrors.Note
	for _, t := range m.Topics {
		for _, p := range t.Partitions {
			if text := describe(t, p); text != "" {
				notes = append(notes, mirrors.Note{Topic: fmt.Sprintf("%s-%d", t.Name, p.Index), Message: text})
			}
		}
	}
	return Lines(notes)
}
