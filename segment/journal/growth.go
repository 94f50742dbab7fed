package journal

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// This file decides when the journal gets another file, and of what size. Files are created ahead of need and wait as
// spares, empty and preallocated, so that a commit does not wait for the creation of one.

const (
	// firstBytes is the size of a journal's first file. It is small, so that a lightly loaded broker keeps a small journal.
	firstBytes = 1 << 20
	// growth is the factor by which the next file is larger if the files fill too quickly; see nextBytes.
	growth = 8
	// targetFillTime is how long half a file should last, and is roughly the time between checkpoints, which recycle files.
	// Two files are then enough: one is recycled before the other is half full.
	targetFillTime = 5 * time.Second
)

// NeedsFile reports whether Prepare should be called to create a spare. A journal wants one spare, or two if it is so busy
// that its current file has the maximum size. No file is created while the current file is less than half full, or when
// the journal has maxFiles files.
func (j *Journal) NeedsFile() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.needsFile()
}

// needsFile implements NeedsFile. j.mu must be held.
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
//   - The first file has firstBytes.
//   - A second file is needed at any load. It is larger only if half of the first file does not last for targetFillTime.
//   - If a third or later file is needed, the files are too small, so the next one is larger.
func (j *Journal) nextBytes() int64 {
	size := j.largest() // 0 if there is no file yet
	if j.files == 1 {
		// Compare how much of half the file has been filled with how much of targetFillTime has passed. The file was put
		// into use at currentSince, and has taken j.placed bytes since.
		filled := float64(j.placed) / float64(size/2)
		elapsed := float64(time.Since(j.currentSince)) / float64(targetFillTime)
		if filled <= elapsed { // at this load, half a file lasts for targetFillTime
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

	// Name and count the file under the lock, and create it without the lock.
	j.mu.Lock()
	j.names++ // files are numbered in the order of their creation
	path := filepath.Join(j.dir, fmt.Sprintf("%08d", j.names))
	j.files++
	j.mu.Unlock()
	f, err := j.create(path, size)
	if err == nil && j.OnCreated != nil {
		if err = j.OnCreated(path, size); err != nil {
			j.drop(f)
		}
	}

	// Add the file to the spares, or take it out of the count again.
	j.mu.Lock()
	if err != nil {
		j.files--
		j.mu.Unlock()
		return fmt.Errorf("create journal file: %w", err)
	}
	// The new file replaces any smaller spares, which were recycled while it was being created. j.spare has the
	// smallest first.
	var outgrown []*File
	for len(j.spare) > 0 && j.spare[0].size < size {
		outgrown = append(outgrown, j.spare[0])
		j.spare = j.spare[1:]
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
