package window

import (
	"cmp"
	"slices"

	"millrace/broker/api/share/outcome"
)

var outcomeOf = [...]outcome.Outcome{
	LimitReached: outcome.LimitReached, Rejected: outcome.Rejected, Expired: outcome.Expired, Unmatched: outcome.Filtered,
}

// Outcome returns the outcome of a record that was given up for this cause.
func (c Cause) Outcome() outcome.Outcome { return outcomeOf[c] }

// Note adds an outcome that the window cannot know to the next result of TakeOutcomes. It changes no record.
func (w *Window) Note(r outcome.Range) {
	if r.Len() <= 0 {
		return
	}
	if w.outcomes == nil {
		w.outcomes = &outcome.Journal{}
	}
	w.outcomes.Add(r)
}

// Note is Window.Note.
func (s *Set) Note(r outcome.Range) { s.windows[0].Note(r) }

// IsArchiving reports whether the record at offset waits for its dead letter.
func (s *Set) IsArchiving(offset int64) bool {
	for _, w := range s.windows {
		if w.statusAt(offset).state == Archiving {
			return true
		}
	}
	return false
}

// ArchiveAs calls Archive on each window, and notes the outcome of the records that were still archiving.
func (s *Set) ArchiveAs(r outcome.Range) {
	for _, w := range s.windows {
		for i := w.search(r.First); i < len(w.runs) && w.runs[i].first <= r.Last; i++ {
			if x := &w.runs[i]; x.state == Archiving {
				w.Note(outcome.Range{First: max(x.first, r.First), Last: min(x.last, r.Last), Outcome: r.Outcome, DeadLetter: r.DeadLetter})
			}
		}
		w.Archive(r.First, r.Last)
	}
}

// TakeOutcomes returns how records were finished since the last call, or nil if all were accepted. The caller must store
// them with the next result of TakeUpdates.
func (s *Set) TakeOutcomes() (all *outcome.Journal) {
	for _, w := range s.windows {
		all, w.outcomes = all.Merge(w.outcomes), nil
	}
	return all
}

// End returns the offset from which no window has seen a record.
func (s *Set) End() (end int64) {
	for _, w := range s.windows {
		end = max(end, w.end)
	}
	return end
}

// noteHidden notes the offsets of a range that hold nothing to deliver.
func (s *Set) noteHidden(in Range) {
	next := in.First
	for _, x := range in.Records {
		s.Note(outcome.Range{First: next, Last: x.First - 1, Outcome: outcome.PassedOver})
		next = x.Last + 1
	}
	s.Note(outcome.Range{First: next, Last: in.Last, Outcome: outcome.PassedOver})
}

// noteRemoved notes an outcome for each offset that skipBelow is about to finish. The outcome is unsure if the window of another
// level may have accepted the record, and sure otherwise.
func (s *Set) noteRemoved(logStart int64, sure, unsure outcome.Outcome) {
	end := s.End()
	if len(s.windows) == 1 {
		unsure = sure
	}
	all := []outcome.Range{{First: end, Last: logStart - 1, Outcome: sure}}
	for _, w := range s.windows {
		for _, r := range w.runs[:min(w.search(logStart)+1, len(w.runs))] {
			switch {
			case r.state == Acquired || r.state == Archiving:
			case r.deliveries > 0:
				all = append(all, outcome.Range{First: r.first, Last: r.last, Outcome: sure})
			default:
				all = append(all, outcome.Range{First: r.first, Last: r.last, Outcome: unsure})
			}
		}
		all = append(all, outcome.Range{First: w.end, Last: end - 1, Outcome: unsure})
	}
	slices.SortFunc(all, func(a, b outcome.Range) int { return cmp.Compare(a.First, b.First) })
	next := int64(0)
	for _, r := range all {
		r.First, r.Last = max(r.First, next), min(r.Last, logStart-1)
		s.Note(r)
		next = max(next, r.Last+1)
	}
}
