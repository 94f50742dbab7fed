package crashimages

import (
	"fmt"
	"hash/maphash"
	"os"
	"path/filepath"
	"sync"

	"millrace/segment"
	"millrace/segment/batch"
	"millrace/segment/segmenttest"
)

// appendToAll appends a batch to each log that is not Async, and waits until it is durable.
func (r *recovered) appendToAll() error {
	for f, l := range r.logs {
		if f.Config.Durability == segment.Async {
			continue
		}
		err := appendOne(l, nil)
		if err == nil {
			err = r.awaitDurable(f)
		}
		if err != nil {
			return fmt.Errorf("%s: append after recovery: %w", f.Topic, err)
		}
	}
	return nil
}

// appendOne appends a small batch. If before is not nil, it is called with the batch's facts first.
func appendOne(l *segment.Log, before func(*Batch)) error {
	build := batch.NewBuilder()
	build.Add(1_700_000_000_000, nil, fmt.Appendf(nil, "after recovery, at %d", l.LogEndOffset()))
	b, err := build.Build(nil)
	if err != nil {
		return err
	}
	if before != nil {
		before(&Batch{
			Base: l.LogEndOffset(), Last: l.LogEndOffset(), Sum: sum(b), Durable: never, Truncated: span{never, never},
			Compacted: span{never, never}, Producer: batch.NoProducerID,
		})
	}
	_, err = l.Append(b, max(l.LeaderEpoch(), 0))
	return err
}

// nested records the recovery of an image and the appends after it, and checks crash images of that recording.
func (c *checker) nested(rec *segmenttest.Recording, s spot, dir string) error {
	inner := &checker{
		scenario: c.scenario + ", in recovery", seed: c.seed, dir: filepath.Join(c.dir, "nested"), independent: c.independent,
		seen: map[uint64]bool{},
	}
	if err := os.MkdirAll(inner.dir, 0o755); err != nil {
		return err
	}
	defer os.RemoveAll(inner.dir)
	recorder, err := segmenttest.NewRecorder(dir)
	if err != nil {
		return err
	}
	first := recorder.Position()
	r, facts, err := c.resume(dir, recorder, s.at)
	if r != nil {
		defer r.dir.Close()
	}
	if err != nil {
		return &Violation{c.scenario, c.seed, rec, c.facts, s.at, s.choice, appendAndRecoverAgain, err.Error()}
	}
	inner.facts = facts
	recording := recorder.Recording()
	if err := r.dir.Close(); err != nil {
		return fmt.Errorf("%s: close after recovery: %w", inner.scenario, err)
	}
	err = inner.images(recording, first, nestedImages, false)
	c.count.Images += inner.count.Images
	c.count.Nested += inner.count.Images
	return err
}

// resume recovers and checks the image of position at, and appends one acknowledged batch to each log. It returns the
// facts that hold from then on, with the positions of recorder. The caller closes a returned dir, even after an error.
func (c *checker) resume(dir string, recorder *segmenttest.Recorder, at int) (*recovered, *Facts, error) {
	var mu sync.Mutex
	now := map[*LogFacts]*LogFacts{}
	r, err := c.recoverAndCheck(dir, recorder, at, func(f *LogFacts, offset int64) {
		at := recorder.Position()
		mu.Lock()
		defer mu.Unlock()
		if f.Config.Durability != segment.Async {
			now[f].acknowledge(offset, at)
		}
	})
	if err == nil && c.syncsRecovered {
		err = r.dir.SyncRecovered()
	}
	if err != nil {
		return r, nil, err
	}
	returned := recorder.Position()
	facts := c.facts.after(at, r.states, returned)
	for l, log := range r.logs {
		f := facts.logAt(l.Topic, returned)
		mu.Lock()
		now[l] = f
		mu.Unlock()
		err := appendOne(log, func(b *Batch) {
			mu.Lock()
			defer mu.Unlock()
			f.Batches = append(f.Batches, b)
		})
		if err != nil {
			return r, nil, err
		}
	}
	for l := range r.logs {
		if err := r.awaitDurable(l); err != nil {
			return r, nil, err
		}
	}
	return r, facts, nil
}

var factsSeed = maphash.MakeSeed()

// hash returns a value that is equal for two positions if the same must hold at both.
func (f *Facts) hash(at int) uint64 {
	var h maphash.Hash
	h.SetSeed(factsSeed)
	flag := func(b ...bool) {
		for _, b := range b {
			if b {
				h.WriteByte(1)
			} else {
				h.WriteByte(0)
			}
		}
	}
	flag(f.clean(at))
	for _, l := range f.Logs {
		flag(l.existsAt(at), l.deletedAt(at))
		for _, b := range l.Batches {
			flag(b.mustExist(at), b.mayExist(at))
		}
		for _, c := range l.Starts {
			flag(c.Span.To <= at, c.Span.From < at)
		}
	}
	return h.Sum64()
}
