package queues

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/client/records"
)

// MaxNamedLetters bounds RedriveRequest.Letters.
const MaxNamedLetters = 100

// Place names a record of a topic.
type Place struct {
	Partition int32 `json:"partition"`
	Offset    int64 `json:"offset"`
}

func (p Place) String() string { return fmt.Sprintf("%d:%d", p.Partition, p.Offset) }

// NoDeadLetter is the error for a place that DeadLetters does not list.
type NoDeadLetter struct {
	Place
	Topic string
}

func (e NoDeadLetter) Error() string {
	return fmt.Sprintf("topic %s has no dead letter at %s; it may have been sent back or discarded already", e.Topic, e.Place)
}

// ErrRanges is the error for dead letters that are finished out of order, and whose progress cannot be stored.
var ErrRanges = errors.New("the dead letters that were finished out of order would form too many separate ranges in one partition; " +
	"send back or discard the oldest dead letters first")

// Check returns an error if the fields contradict each other.
func (r RedriveRequest) Check() error {
	switch {
	case len(r.Letters) > MaxNamedLetters:
		return fmt.Errorf("at most %d dead letters can be named at once", MaxNamedLetters)
	case len(r.Letters) == 0 && r.Discard:
		return errors.New("name the dead letters to discard")
	case len(r.Letters) > 0 && r.Count != 0:
		return errors.New("a count cannot be given together with single dead letters")
	}
	return nil
}

// namedLetter is a dead letter of RedriveRequest.Letters.
type namedLetter struct {
	Place
	offsets []int64 // its own and those of its copies
}

// takeNamed takes the dead letters that the request names. It takes none if one is missing, or if their progress does not fit.
func (r *redrive) takeNamed(ctx context.Context, bounds records.Range) (err error) {
	restarted := r.named != nil
	if !restarted {
		if r.named, err = r.findAllNamed(ctx, bounds); err != nil {
			return err
		}
	}
	for _, named := range r.named {
		if r.report.More = r.late(); r.report.More {
			return nil
		}
		letter, err := r.readNamed(ctx, named.Place, bounds.Ends[named.Partition])
		if _, finished := errors.AsType[NoDeadLetter](err); restarted && finished || named.Offset < r.passed[named.Partition] {
			continue
		} else if err != nil {
			return err
		}
		after := r.progress[named.Partition].finish(named.offsets...)
		if !after.fits() { // a kept dead letter has split a range
			return stoppedRun{ErrRanges}
		}
		kept := false
		if r.Discard {
			r.step.discarded++
		} else if kept, err = r.take(ctx, letter); err != nil {
			return err
		}
		if !kept {
			r.progress[named.Partition] = after
		}
	}
	return nil
}

// findAllNamed returns the dead letters that the request names, sorted.
func (r *redrive) findAllNamed(ctx context.Context, bounds records.Range) (all []*namedLetter, err error) {
	byPartition := map[int32][]int64{}
	for _, at := range r.Letters {
		byPartition[at.Partition] = append(byPartition[at.Partition], at.Offset)
	}
	for _, partition := range slices.Sorted(maps.Keys(byPartition)) {
		letters, err := r.findNamed(ctx, partition, slices.Sorted(slices.Values(byPartition[partition])), bounds.Ends[partition])
		if err != nil {
			return nil, err
		}
		p := r.progress[partition]
		for _, letter := range letters { // a step may end after any of them
			if p = p.finish(letter.offsets...); !p.fits() {
				return nil, ErrRanges
			}
		}
		all = append(all, letters...)
	}
	return all, nil
}

// readNamed returns the dead letter at a place, unless it is finished or outside the selection.
func (r *redrive) readNamed(ctx context.Context, at Place, end int64) (found *kgo.Record, err error) {
	missing := NoDeadLetter{at, r.Topic}
	if at.Offset < r.progress[at.Partition].next || at.Offset >= end {
		return nil, missing
	}
	_, err = r.scan(at.Partition, 0).each(ctx, at.Offset, at.Offset+1, func(letter *kgo.Record) (bool, error) {
		found = letter
		return true, nil
	})
	if err == nil && (found == nil || !r.wants(found)) {
		err = missing
	}
	return found, err
}

// findNamed returns the dead letters at some sorted offsets with their copies. It leaves out one that is a copy of another.
func (r *redrive) findNamed(ctx context.Context, partition int32, offsets []int64, end int64) (letters []*namedLetter, err error) {
	byIdentity := map[identity]*namedLetter{}
	for _, offset := range offsets {
		letter, err := r.readNamed(ctx, Place{partition, offset}, end)
		if err != nil {
			return nil, err
		}
		id := identityOf(letter)
		if byIdentity[id] == nil {
			byIdentity[id] = &namedLetter{Place: Place{partition, offset}}
			letters = append(letters, byIdentity[id])
		}
		byIdentity[id].offsets = append(byIdentity[id].offsets, offset)
	}
	noteCopy := func(letter *kgo.Record) (bool, error) {
		if named := byIdentity[identityOf(letter)]; named != nil && max(letter.Offset-named.Offset, named.Offset-letter.Offset) <= copyDistance {
			named.offsets = append(named.offsets, letter.Offset)
		}
		return !r.late(), nil
	}
	scan, searched := r.scan(partition, copySearchBytes), r.progress[partition].next
	for _, named := range letters {
		_, before := scan.each(ctx, max(named.Offset-copyDistance, searched), named.Offset, noteCopy)
		searched, err = scan.each(ctx, max(named.Offset+1, searched), min(named.Offset+copyDistance+1, end), noteCopy)
		if err := cmp.Or(before, err); err != nil {
			return nil, err
		}
	}
	return letters, nil
}
