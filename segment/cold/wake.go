package cold

import (
	"os"
	"path/filepath"
	"sync"
)

// Some virtual machines give their free memory back to the host, and pay for it when they use it again: to fill the page cache takes them
// three times as long as to read from a quick disk. There what a reader has passed is given up, and the next block gets its page. Everywhere
// else, and from a slow disk, all stays for other readers.

const (
	// passedBlocks is how far behind a block that is read the reader has been: further than anybody reads ahead.
	passedBlocks = 4
	// wakeBlocks is how many passed blocks of a disk stay, for readers that follow others closely.
	wakeBlocks = 64
)

// returnsFreeMemory says that the machine has a balloon device that reports free pages to the host.
var returnsFreeMemory = sync.OnceValue(func() bool {
	const pageReporting = 5 // VIRTIO_BALLOON_F_PAGE_REPORTING, Virtio 1.2, 5.5.3; the file has a character for each bit
	devices, _ := filepath.Glob("/sys/bus/virtio/drivers/virtio_balloon/*/features")
	for _, path := range devices {
		if bits, _ := os.ReadFile(path); len(bits) > pageReporting && bits[pageReporting] == '1' {
			return true
		}
	}
	return false
})

// passed is a block that a reader has left behind. It holds no reference to the file.
type passed struct {
	file File
	off  int64
}

// wake is the blocks that were passed last.
type wake struct {
	mu     sync.Mutex
	blocks [wakeBlocks]passed
	oldest int
}

// reach says that the block at off of f was read from the disk, and gives up the block that was passed longest ago.
func (w *wake) reach(f File, off int64) {
	if off -= passedBlocks * blockSize; off < 0 {
		return
	}
	w.mu.Lock()
	old := w.blocks[w.oldest]
	w.blocks[w.oldest] = passed{f, off}
	w.oldest = (w.oldest + 1) % wakeBlocks
	w.mu.Unlock()
	if old.file != nil {
		old.file.WithFd(func(fd int) { giveUp(fd, old.off, old.off+blockSize) })
	}
}
