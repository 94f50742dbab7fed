package sharestate

import (
	"errors"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/wire"
)

// levelCount is the number of priority levels.
const levelCount = 10

// Level returns the state of the records of one priority level.
func (s *State) Level(level int) State {
	merged := State{StartOffset: s.StartOffset, Batches: slices.Clone(s.Batches)}
	if len(s.Levels) > 0 {
		merged.apply(s.Levels[level])
	}
	return merged
}

// applyLevels merges the levels of a write into s, whose start offset is already that of the write.
func (s *State) applyLevels(written []State) {
	if len(s.Levels) == 0 {
		s.Levels = make([]State, len(written))
	}
	needed := false
	for i := range s.Levels {
		level, w := &s.Levels[i], State{}
		if len(written) > 0 {
			w = written[i]
		}
		w.StartOffset = max(w.StartOffset, s.StartOffset)
		level.apply(w)
		needed = needed || level.StartOffset > s.StartOffset || len(level.Batches) > 0
	}
	if !needed {
		s.Levels = nil
	}
}

func (s *State) batchCount() int {
	n := len(s.Batches)
	for i := range s.Levels {
		n += len(s.Levels[i].Batches)
	}
	return n
}

func (s State) clone() State {
	s.Batches, s.Levels = slices.Clone(s.Batches), slices.Clone(s.Levels)
	for i := range s.Levels {
		s.Levels[i] = s.Levels[i].clone()
	}
	return s
}

// finishedInAllLevels returns the number of offsets from the start offset on that are finished whatever their level. The
// coordinator does not know the level of a record, so it cannot count the others.
func (s *State) finishedInAllLevels() (n int64) {
	if len(s.Levels) == 0 {
		return 0
	}
	for offset := s.StartOffset; ; {
		first, last := offset, int64(math.MaxInt64)
		for i := range s.Levels {
			from, to, ok := s.Levels[i].nextFinished(offset)
			if !ok {
				return n
			}
			first = max(first, from)
			last = min(last, to)
		}
		n, offset = n+max(last-first+1, 0), max(first, last+1)
	}
}

// nextFinished returns the first range of finished offsets that reaches offset.
func (s *State) nextFinished(offset int64) (first, last int64, ok bool) {
	if offset < s.StartOffset {
		return offset, s.StartOffset - 1, true
	}
	for _, b := range s.Batches[s.firstReaching(offset):] {
		if b.State.Finished() {
			return b.FirstOffset, b.LastOffset, true
		}
	}
	return 0, 0, false
}

// levelsVersion begins the tagged field.
const levelsVersion = 0

// setLevels sets levelsTag, unless there are no levels.
//
//	version int8 | for each level: start offset int64, batches as in a ShareUpdateValue
func setLevels(tags *kmsg.Tags, levels []State) {
	if len(levels) == 0 {
		return
	}
	b := []byte{levelsVersion}
	for _, level := range levels {
		b = appendBatches(kbin.AppendInt64(b, level.StartOffset), level.Batches)
	}
	tags.Set(levelsTag, b)
}

func levelsOf(tags *kmsg.Tags) (levels []State, err error) {
	field := wire.TaggedField(tags, levelsTag)
	if field == nil {
		return nil, nil
	}
	r := kbin.Reader{Src: field}
	if r.Int8() != levelsVersion {
		return nil, errors.New("unknown version of the priority levels")
	}
	levels = make([]State, levelCount)
	for i := range levels {
		levels[i].StartOffset = r.Int64()
		if levels[i].Batches, err = readBatches(&r); err != nil {
			return nil, err
		}
	}
	return levels, r.Complete()
}
