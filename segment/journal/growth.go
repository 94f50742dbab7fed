package journal

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// firstBytes is the size of a journal's first file. Each further one is eight times larger, up to the limit or until half of one
	// lasts for longEnough, so that a node with little to do has a small journal: commits wait for the zeros of a new file.
	firstBytes = 1 << 20
	growth     = 8
	// targetFillTime is about the time between checkpoints: of two such files one is then free again before the other is half full. If not,
	// the journal grows.
	targetFillTime = 5 * time.Second
)

// NeedsFile says that Prepare should be called: the current file is half full and none is spare, or only one of a journal that has
// grown to its largest files, since while files are recycled there is nobody to make others.
func (j *Journal) NeedsFile() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.needsFile()
}

func (j *Journal) needsFile() bool {
	if j.files == j.maxFiles || j.current != nil && j.current.used < j.current.size/2 {
		return false
	}
	busy := j.current != nil && j.current.size == j.maxFileBytes
	return len(j.spare) == 0 || busy && len(j.spare) == 1
}

// nextBytes is the size of the file that is wanting. Under j.mu.
func (j *Journal) nextBytes() int64 {
	size := j.largest()
	if j.files == 1 && float64(j.total-j.totalAtRotation)/float64(size/2) <= float64(time.Since(j.currentSince))/float64(targetFillTime) {
		return size
	}
	return min(max(size*growth, firstBytes), j.maxFileBytes)
}

// ErrNoRoom: room has refused a file.
var ErrNoRoom = errors.New("no room for a journal file")

// Prepare makes a file if one is wanting, and room says that there may be one of that size. Blocking: it writes the whole file, and
// leaves the disk to others in between for as long as it tells rest to. False: somebody waits for the caller, and it has to hurry.
func (j *Journal) Prepare(room func(size int64) bool, rest func(time.Duration) bool) error {
	j.mu.Lock()
	if !j.needsFile() {
		j.mu.Unlock()
		return nil
	}
	size := j.nextBytes()
	j.mu.Unlock() // the writer asks for it, with a log's lock held
	if !room(size) {
		return fmt.Errorf("%w of %d bytes", ErrNoRoom, size)
	}
	j.mu.Lock()
	j.names++
	path := filepath.Join(j.dir, fmt.Sprintf("%08d", j.names))
	j.files++
	j.mu.Unlock()
	f, err := j.create(path, size, rest)
	j.mu.Lock()
	if err != nil {
		j.files--
		j.mu.Unlock()
		return fmt.Errorf("journal file: %w", err)
	}
	var outgrown []*File // recycled while this one was made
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

// drop gives up a file that has nothing valid, and is in no list any more.
func (j *Journal) drop(f *File) {
	unix.Close(f.fd)
	j.scheduleRemoval(f.path)
}
