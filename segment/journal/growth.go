package journal

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// firstBytes is the size of a journal's first file. Each further file is growth times larger, up to the maximum
	// size or until half a file lasts for targetFillTime. A lightly loaded broker thus keeps a small journal.
	firstBytes = 1 << 20
	growth     = 8
	// targetFillTime is roughly the time between checkpoints. With two files that last so long, one is recycled before
	// the other is half full.
	targetFillTime = 5 * time.Second
)

// NeedsFile reports whether Prepare should be called: the current file is half full and there is no spare. A journal
// whose files have reached the maximum size keeps two spares.
func (j *Journal) NeedsFile() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.needsFile()
}

func (j *Journal) needsFile() bool {
	belowHalfFull := j.current != nil && j.current.used < j.current.size/2
	if j.files == j.maxFiles || belowHalfFull {
		return false
	}
	wantedSpares := 1
	if j.current != nil && j.current.size == j.maxFileBytes {
		wantedSpares = 2
	}
	return len(j.spare) < wantedSpares
}

// nextBytes returns the size of the next file. j.mu must be held.
func (j *Journal) nextBytes() int64 {
	size := j.largest()
	if j.files == 1 {
		shareOfHalfFile := float64(j.placed) / float64(size/2)
		shareOfFillTime := float64(time.Since(j.currentSince)) / float64(targetFillTime)
		if shareOfHalfFile <= shareOfFillTime { // at this load, half a file lasts for targetFillTime
			return size
		}
	}
	return min(max(size*growth, firstBytes), j.maxFileBytes)
}

// ErrNoRoom means that the disk has too little free space for another journal file.
var ErrNoRoom = errors.New("not enough disk space for a journal file")

// Prepare creates a file if one is needed and hasRoom allows its size. It blocks until the file is durable.
func (j *Journal) Prepare(hasRoom func(size int64) bool) error {
	j.mu.Lock()
	if !j.needsFile() {
		j.mu.Unlock()
		return nil
	}
	size := j.nextBytes()
	j.mu.Unlock() // hasRoom may block, and the writer takes j.mu while it holds a log's mutex
	if !hasRoom(size) {
		return fmt.Errorf("%w of %d bytes", ErrNoRoom, size)
	}
	j.mu.Lock()
	j.names++
	path := filepath.Join(j.dir, fmt.Sprintf("%08d", j.names))
	j.files++
	j.mu.Unlock()
	f, err := j.create(path, size)
	if err == nil && j.OnCreated != nil {
		if err = j.OnCreated(path, size); err != nil {
			j.drop(f)
		}
	}
	j.mu.Lock()
	if err != nil {
		j.files--
		j.mu.Unlock()
		return fmt.Errorf("create journal file: %w", err)
	}
	var outgrown []*File // smaller files that were recycled in the meantime
	for len(j.spare) > 0 && j.spare[0].size < size {
		outgrown, j.spare = append(outgrown, j.spare[0]), j.spare[1:]
	}
	j.files -= len(outgrown)
	j.spare = append(j.spare, f)
	j.mu.Unlock()
	for _, old := range outgrown {
		j.drop(old)
	}
	return nil
}

// drop closes and removes a file that holds no valid data and is in no list.
func (j *Journal) drop(f *File) {
	unix.Close(f.fd)
	j.scheduleRemoval(f.path)
}
