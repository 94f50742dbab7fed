package pagecache

import (
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// A virtual machine with a virtio balloon that reports free pages returns its free memory to the host, and pays when
// it touches that memory again: filling the page cache then takes three times as long as reading from a fast disk. On
// such a machine the blocks that a reader has left behind are evicted, so that the next block reuses their memory.
// Nothing is evicted on other machines, or if the disk is slow.

const (
	// readerLagBlocks is how far a reader may be behind the block that is loaded for it. It exceeds all read-ahead.
	readerLagBlocks = 4
	// retainedBlocks is how many blocks per log dir stay cached behind readers, for other readers that follow closely.
	retainedBlocks = 64
	// fastBlockRead is the longest that a fast disk takes to read a block. It corresponds to about 1 GB/s.
	fastBlockRead = 2 * time.Millisecond
	// speedVotes is how many consecutive block reads are enough to reverse the judgement of the disk's speed.
	speedVotes = 16
)

// reportsFreePages reports whether the machine has a balloon device that returns free pages to the host.
var reportsFreePages = sync.OnceValue(func() bool {
	// VIRTIO_BALLOON_F_PAGE_REPORTING (Virtio 1.2, section 5.5.3). The file has one character per feature bit.
	const pageReporting = 5
	devices, _ := filepath.Glob("/sys/bus/virtio/drivers/virtio_balloon/*/features")
	for _, path := range devices {
		if bits, _ := os.ReadFile(path); len(bits) > pageReporting && bits[pageReporting] == '1' {
			return true
		}
	}
	return false
})

// fileBlock names a block of a file. It does not keep the file open.
type fileBlock struct {
	file File
	off  int64
}

// evictor evicts the blocks that readers passed longest ago.
type evictor struct {
	mu     sync.Mutex
	speed  int // fast block reads minus slow ones, within [-speedVotes, speedVotes); the disk is slow if negative
	passed [retainedBlocks]fileBlock
	oldest int // index in passed
}

// blockRead records that the disk took so long to read the block of f at off, and evicts an old block if it is fast.
func (e *evictor) blockRead(f File, off int64, took time.Duration) {
	var old fileBlock
	e.mu.Lock()
	if took <= fastBlockRead {
		e.speed = min(e.speed+1, speedVotes-1)
	} else {
		e.speed = max(e.speed-1, -speedVotes)
	}
	if off -= readerLagBlocks * blockSize; off >= 0 && e.speed >= 0 {
		old, e.passed[e.oldest] = e.passed[e.oldest], fileBlock{f, off}
		e.oldest = (e.oldest + 1) % retainedBlocks
	}
	e.mu.Unlock()
	if old.file != nil {
		old.file.WithFd(func(fd int) { _ = unix.Fadvise(fd, old.off, blockSize, unix.FADV_DONTNEED) })
	}
}
