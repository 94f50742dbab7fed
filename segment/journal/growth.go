package journal

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// This file decides when the journal gets another file, and of what size. Files are created ahead of need and wait as
// spares, empty and preallocated, so that a commit does not wait for the creation of one. A checkpoint recycles a full file,
// which then becomes a spare again.

const (
	// firstFileBytes is the size of a journal's first file. It is small, so that a lightly loaded broker keeps a small journal.
	firstFileBytes = 1 << 20
	// growthFactor is how many times larger the next file is if the files fill too quickly; see nextFileBytes.
	growthFactor = 8
	// targetFillTime is the least time that it should take to fill half a file. It is roughly the time between checkpoints.
	// At that rate two files are enough: the previous file is recycled before the current one is half full, which is when
	// the journal asks for a spare.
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
	belowHalfFull := j.current != nil && j.current.usedBytes < j.current.size/2
	if j.fileCount == j.maxFiles || belowHalfFull {
		return false
	}
	wantedSpares := 1
	if j.current != nil && j.current.size == j.maxFileBytes {
		wantedSpares = 2
	}
	return len(j.spareFiles) < wantedSpares
}

// nextFileBytes returns the size of the next file. j.mu must be held.
//   - The first file has firstFileBytes.
//   - A second file is needed at any load. It is larger only if half of the first file does not last for targetFillTime.
//   - If a third or later file is needed, the files are too small, so the next one is larger.
func (j *Journal) nextFileBytes() int64 {
	size := j.largestFileBytes() // 0 if there is no file yet
	if j.fileCount == 1 {
		// Compare two fractions: how much of half the file has been filled, and how much of targetFillTime has passed. The
		// file was put into use at currentSince, and has taken j.placedBytes bytes since.
		filledFraction := float64(j.placedBytes) / float64(size/2)
		elapsedFraction := float64(time.Since(j.currentSince)) / float64(targetFillTime)
		if filledFraction <= elapsedFraction { // at this load, half a file lasts for targetFillTime
			return size
		}
	}
	return min(max(size*growthFactor, firstFileBytes), j.maxFileBytes)
}

// ErrNoRoom means that the disk has too little free space for another journal file.
var ErrNoRoom = errors.New("not enough disk space for a journal file")

// Prepare creates a spare if one is needed, and blocks until the file is durable. It first asks hasRoom whether the disk has
// room for a file of that size, and returns ErrNoRoom if not.
func (j *Journal) Prepare(hasRoom func(size int64) bool) error {
	j.mu.Lock()
	if !j.needsFile() {
		j.mu.Unlock()
		return nil
	}
	size := j.nextFileBytes()
	// Call hasRoom without the lock, because it may block. The writer would otherwise wait for j.mu while it holds a log's
	// mutex.
	j.mu.Unlock()
	if !hasRoom(size) {
		return fmt.Errorf("%w of %d bytes", ErrNoRoom, size)
	}

	// Name and count the file under the lock, and create it without the lock.
	j.mu.Lock()
	j.lastFileNumber++ // files are numbered in the order of their creation
	path := filepath.Join(j.dir, fmt.Sprintf("%08d", j.lastFileNumber))
	j.fileCount++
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
		j.fileCount--
		j.mu.Unlock()
		return fmt.Errorf("create journal file: %w", err)
	}
	// The new file replaces any smaller spares, which were recycled while it was being created. j.spareFiles has the
	// smallest first.
	var outgrown []*File
	for len(j.spareFiles) > 0 && j.spareFiles[0].size < size {
		outgrown = append(outgrown, j.spareFiles[0])
		j.spareFiles = j.spareFiles[1:]
	}
	j.fileCount -= len(outgrown)
	j.spareFiles = append(j.spareFiles, f)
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
