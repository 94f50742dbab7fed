package segment

import (
	"fmt"
	"path/filepath"

	"millrace/segment/vfs"
)

// stagedEpochFile is a new leader-epoch-checkpoint under a temporary name, which recovery removes.
const stagedEpochFile = epochFileName + ".staged.tmp"

// stagedEpochs is a staged file, and the state of the log's epochFile when it was written.
type stagedEpochs struct {
	log               *Log
	required, version int
}

// replaceStaleEpochFiles replaces the stale leader epoch files of the logs. After a failover there are thousands, so
// they share one flush between being written and being renamed. The caller flushes the renames. A file stays stale after
// an error, and is then written by itself.
func (d *Dir) replaceStaleEpochFiles(logs []*Log) {
	var staged []stagedEpochs
	for _, l := range logs {
		if s, ok := l.epochFile.stage(); ok {
			staged = append(staged, s)
		}
	}
	if len(staged) == 0 {
		return
	}
	err := d.flushAll(len(staged), func(i int) error {
		return syncFiles(d.disk, filepath.Join(staged[i].log.path, stagedEpochFile)) // missing if the log was deleted
	})
	if err != nil && !IsTransient(err) {
		d.failSoon(fmt.Errorf("flush leader epochs: %w", err))
	}
	for _, s := range staged {
		s.finish(err == nil)
	}
}

// stage writes the staged file, without a flush, if the log's file is stale.
func (f *epochFile) stage() (s stagedEpochs, ok bool) {
	l := f.log
	f.mu.Lock()
	defer f.mu.Unlock()
	l.mu.Lock()
	if !f.stale() || f.writeFailed() || !l.canModify() || l.directory.absent() {
		l.mu.Unlock()
		return s, false
	}
	content, version := f.content(), f.version
	l.mu.Unlock()
	err := vfs.Create(l.dir.disk, filepath.Join(l.path, stagedEpochFile), content.bytes, false)
	return stagedEpochs{l, content.required, version}, err == nil
}

// finish renames the staged file if it was flushed and the log's file has not changed meanwhile. Otherwise it removes
// the staged file.
func (s stagedEpochs) finish(flushed bool) {
	l := s.log
	l.epochFile.mu.Lock()
	defer l.epochFile.mu.Unlock()
	l.mu.Lock()
	closed, current := l.lifecycle.closed(), l.epochFile.version == s.version && !l.truncating()
	l.mu.Unlock()
	if closed {
		return // the path may belong to a re-created partition
	}
	from := filepath.Join(l.path, stagedEpochFile)
	if !flushed || !current || l.dir.disk.Rename(from, l.files.epochPath()) != nil {
		_ = l.dir.disk.Remove(from)
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.epochFile.saved = s.required
	l.epochFile.markUnsynced()
}
