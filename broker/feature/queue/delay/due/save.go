package due

import (
	"context"
	"errors"
	"slices"

	"millrace/segment/vfs"
)

// fileRatio is the ratio of mergeFrom for files.
const fileRatio = 4

// Save writes an index to disk. Call BeginSave, then Write on any goroutine, then EndSave. One can be in progress at a time.
type Save struct {
	state        // files holds those that stay
	inputs []run // to merge into a new file
	output run   // set if Write has succeeded and made a file
	done   bool
}

// BeginSave takes a copy of the index.
func (x *Index) BeginSave() *Save {
	x.sortAdded()
	x.saving, x.recent = x.recent, nil
	s := &Save{state: state{Position: x.Position, Purged: x.Purged, waiting: x.waiting.clone(), unread: x.unread.clone(), uncommitted: map[int64]*offsetSet{}}}
	counting := x.waiting.len
	for id, set := range x.uncommitted {
		c := set.clone()
		s.uncommitted[id] = &c
		counting += c.len
	}
	from := mergeFrom(x.files, remaining(x.saving), fileRatio)
	if remaining(x.files) > 2*counting { // most were cancelled or carried forward
		from = 0
	}
	for i, r := range x.files {
		if i >= from || r.remaining() < r.len/fileRatio || r.remaining() == 0 {
			s.inputs = append(s.inputs, r)
		} else {
			s.files = append(s.files, r)
		}
	}
	s.inputs = append(s.inputs, x.saving...)
	return s
}

// MaxBytes returns about the most disk space that Write needs.
func (s *Save) MaxBytes() int64 {
	return remaining(s.inputs)*(entryBytes+1) + int64(len(s.waiting.chunks))*(8+chunkOffsets/8)
}

// Write writes the run file and the checkpoint, and deletes the files of earlier checkpoints.
func (s *Save) Write(ctx context.Context, dir vfs.Dir, topicID [16]byte) (err error) {
	var output run
	found := false
	if err := merge(s.inputs, s.known, func(Entry) bool { found = true; return false }); err != nil {
		return err
	}
	if found {
		if output, err = writeRun(ctx, dir, s.inputs, s.known); err != nil {
			return err
		}
		s.files = append(s.files, output)
	}
	// The directory is not synced. If a crash loses the new name, the old checkpoint serves, or the log.
	if err := dir.Replace(checkpointName, s.encode(topicID), true); err != nil {
		if output.file != nil {
			err = errors.Join(err, output.file.discard(dir))
		}
		return err
	}
	s.output, s.done = output, true
	s.removeOtherFiles(dir)
	return nil
}

// removeOtherFiles leaves the files that it cannot remove to the next Save.
func (s *Save) removeOtherFiles(dir vfs.Dir) {
	names, _ := dir.List(FilePrefix + "*.run")
	for _, name := range names {
		if !slices.ContainsFunc(s.files, func(r run) bool { return runName(r.file.id) == name }) {
			_ = dir.Remove(name)
		}
	}
}

// EndSave replaces the runs that s has merged with their file. If Write has failed or was not called, they stay.
func (x *Index) EndSave(s *Save) {
	if !s.done {
		x.recent, x.saving = append(x.saving, x.recent...), nil
		return
	}
	x.files = slices.DeleteFunc(x.files, func(r run) bool {
		return slices.ContainsFunc(s.inputs, func(input run) bool { return input.file == r.file })
	})
	x.saving = nil
	if s.output.file != nil {
		x.files = append(x.files, s.output)
	}
	closeFiles(s.inputs)
}
