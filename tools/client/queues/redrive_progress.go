package queues

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/naming"
	"millrace/tools/client/admin"
	"millrace/tools/client/records"
)

// maxMetadataBytes is the default of offset.metadata.max.bytes.
const maxMetadataBytes = 4096

// maxRanges bounds progress.ranges, so that they fit in maxMetadataBytes.
const maxRanges = 250

// RedriveGroup returns the name of the group, and of the transactional ID, that keeps the progress in a dead-letter topic.
func RedriveGroup(topic string) string { return naming.RedrivePrefix + topic }

// progress says which dead letters of one partition are finished.
type progress struct {
	next     int64 // all below it
	selected []selectedProgress
	ranges   []offsetRange // finished out of order; sorted, and touching neither next nor each other
	spans    []selectedSpan
	log      logVersion // to which the offsets refer; the zero value if unknown
}

// selectedSpan says that the dead letters of a selection are finished in [From, End). Ranges cannot say that, because the
// dead letters of other selections lie between them.
type selectedSpan struct {
	Source
	From, End int64
}

// offsetRange is the offsets in [from, end).
type offsetRange struct{ from, end int64 }

// storedProgress is an element of the metadata of a commit. It has a selection with Next or with Span, or ranges, or Log.
type storedProgress struct {
	selectedProgress
	Ranges []int64    `json:"ranges,omitempty"` // for each, the distance from the end of the one before, and the length
	Span   []int64    `json:"span,omitempty"`   // From and End
	Log    logVersion `json:"log,omitzero"`
}

// selectedProgress says that the dead letters of a selection are finished below an offset.
type selectedProgress struct {
	Source
	Next int64 `json:"next"`
}

func (p progress) finished(s Source, offset int64) bool { return p.finishedUntil(s, offset) > offset }

// finishedUntil returns an offset up to which the dead letters of a selection are finished from offset on.
func (p progress) finishedUntil(s Source, offset int64) int64 {
	offset = max(offset, p.start(s))
	for _, r := range p.ranges {
		if r.from <= offset {
			offset = max(offset, r.end)
		}
	}
	for _, span := range p.spans {
		if span.includes(s) && span.From <= offset {
			offset = max(offset, span.End)
		}
	}
	return offset
}

// finishRange returns the progress once the dead letters of a selection are finished in [from, end).
func (p progress) finishRange(selection Source, from, end int64) progress {
	switch {
	case from >= end:
		return p
	case from <= p.start(selection):
		return p.advance(selection, end)
	case selection == Source{}:
		p.ranges = append(slices.Clone(p.ranges), offsetRange{from, end})
		return p.joined()
	}
	added := selectedSpan{selection, from, end}
	var others []selectedSpan
	for _, s := range p.spans {
		if s.Source == selection && s.From <= end && from <= s.End {
			added.From, added.End = min(added.From, s.From), max(added.End, s.End)
		} else {
			others = append(others, s)
		}
	}
	p.spans = append(others, added)
	return p
}

// unfinishedBelow counts the offsets below end, ignoring the progress of selections.
func (p progress) unfinishedBelow(end int64) int64 {
	n := max(end-p.next, 0)
	for _, r := range p.ranges {
		n -= max(min(r.end, end)-r.from, 0)
	}
	return n
}

// finish returns the progress once the dead letters at some offsets are finished.
func (p progress) finish(offsets ...int64) progress {
	p.ranges = slices.Clone(p.ranges)
	for _, offset := range offsets {
		p.ranges = append(p.ranges, offsetRange{offset, offset + 1})
	}
	return p.joined()
}

// joined restores the invariant of ranges. Moving next as far as possible lets the topic delete the dead letters.
func (p progress) joined() progress {
	sorted := slices.SortedFunc(slices.Values(p.ranges), func(a, b offsetRange) int { return cmp.Compare(a.from, b.from) })
	p.ranges = nil
	for _, r := range sorted {
		switch last := len(p.ranges) - 1; {
		case r.from <= p.next:
			p.next = max(p.next, r.end)
		case last >= 0 && r.from <= p.ranges[last].end:
			p.ranges[last].end = max(p.ranges[last].end, r.end)
		default:
			p.ranges = append(p.ranges, r)
		}
	}
	return p
}

// fits reports whether the progress can be stored.
func (p progress) fits() bool {
	return len(p.ranges) <= maxRanges && len(p.metadata()) <= maxMetadataBytes
}

// skipDeleted finishes the offsets below the start of each partition.
func skipDeleted(all map[int32]progress, bounds records.Range) {
	for partition, start := range bounds.Starts {
		all[partition] = all[partition].advance(Source{}, start)
	}
}

// start returns the offset below which all dead letters of a selection are finished.
func (p progress) start(selection Source) int64 {
	next := p.next
	for _, s := range p.selected {
		if s.includes(selection) {
			next = max(next, s.Next)
		}
	}
	return next
}

// advance returns the progress once the dead letters of a selection are finished below next.
func (p progress) advance(selection Source, next int64) progress {
	if next <= p.start(selection) {
		return p
	}
	p.selected = slices.DeleteFunc(slices.Clone(p.selected), func(s selectedProgress) bool { return selection.includes(s.Source) && s.Next <= next })
	p.spans = slices.DeleteFunc(slices.Clone(p.spans), func(s selectedSpan) bool { return selection.includes(s.Source) && s.End <= next })
	if selection == (Source{}) {
		p.next = next
	} else {
		p.selected = append(p.selected, selectedProgress{selection, next})
	}
	return p.joined()
}

func (p progress) metadata() string {
	var stored []storedProgress
	for _, s := range p.selected {
		stored = append(stored, storedProgress{selectedProgress: s})
	}
	for _, s := range p.spans {
		stored = append(stored, storedProgress{selectedProgress: selectedProgress{Source: s.Source}, Span: []int64{s.From, s.End}})
	}
	if len(p.ranges) > 0 {
		var numbers []int64
		end := int64(0)
		for _, r := range p.ranges {
			numbers, end = append(numbers, r.from-end, r.end-r.from), r.end
		}
		stored = append(stored, storedProgress{Ranges: numbers})
	}
	if len(stored) == 0 {
		return "" // the partition's leader corrects a plain offset after an unclean election
	}
	if p.log != (logVersion{}) {
		stored = append(stored, storedProgress{Log: p.log})
	}
	text, _ := json.Marshal(stored) // cannot fail for strings and numbers
	return string(text)
}

// parseProgress ignores metadata that it cannot read, as when another tool has moved the offset.
func parseProgress(offset int64, metadata string) progress {
	plain := progress{next: max(offset, 0)}
	var stored []storedProgress
	if json.Unmarshal([]byte(metadata), &stored) != nil {
		return plain
	}
	p := plain
	for _, s := range stored {
		if s.Log != (logVersion{}) {
			p.log = s.Log
		} else if len(s.Span) == 2 {
			p.spans = append(p.spans, selectedSpan{s.Source, s.Span[0], s.Span[1]})
		} else if len(s.Ranges) == 0 {
			p.selected = append(p.selected, s.selectedProgress)
		}
		end := int64(0)
		for pair := range slices.Chunk(s.Ranges, 2) {
			r := offsetRange{end + pair[0], end + pair[0] + pair[len(pair)-1]}
			if len(pair) < 2 || r.from < end || r.end <= r.from {
				return plain
			}
			p.ranges, end = append(p.ranges, r), r.end
		}
	}
	return p.joined()
}

// readProgress waits for the open transactions that have offsets of the group.
func readProgress(ctx context.Context, client *kgo.Client, t records.Topic) (map[int32]progress, error) {
	var partitions kadm.TopicsSet
	partitions.Add(t.Name, t.Partitions()...)
	var fetched kadm.Offsets
	err := records.Retry(ctx, func() (err error) {
		fetched, err = admin.StableOffsets(ctx, client, RedriveGroup(t.Name), partitions)
		return err
	})
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, fmt.Errorf("read the offsets of group %s: %w", RedriveGroup(t.Name), err)
	}
	all := map[int32]progress{}
	for partition, o := range fetched[t.Name] {
		all[partition] = parseProgress(o.At, o.Metadata)
	}
	return all, forgetLost(ctx, client, t, all)
}
