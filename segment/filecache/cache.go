package filecache

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"millrace/net/wait"
	"millrace/segment/iosched"
	"millrace/segment/vfs"
)

const (
	// maxEvictionScan bounds how many slots Put examines in search of files to close. Without it, Put could pass over
	// thousands of files that are being read and so cannot be closed.
	maxEvictionScan = 32
	// contentionWindow is how long Contended stays true after a reader was refused.
	contentionWindow = 5 * time.Second
)

// ErrAllInUse is returned when the hard limit is reached and all open files are being read. It wraps EMFILE.
var ErrAllInUse = fmt.Errorf("all segment files that may be open are being read: %w", unix.EMFILE)

// Slot holds the read-only File of a segment, and one reference to it. The zero value is empty.
type Slot struct {
	file   atomic.Pointer[File]
	inRing bool // the slot is in Cache.ring; guarded by Cache.mu
}

// Get returns the file with a reference for the caller, or nil if the slot is empty.
func (s *Slot) Get() *File {
	if f := s.file.Load(); f != nil && f.TryRetain() {
		return f
	}
	return nil
}

// Close empties the slot and releases its reference.
func (s *Slot) Close() {
	if f := s.file.Swap(nil); f != nil {
		f.Release()
	}
}

// Cache tracks the open files of one log dir. It evicts them by the clock algorithm: a hand moves round a ring of slots,
// clears the used bit of each file that has it set, and closes each file whose bit was already clear. A reader sets the bit
// when it takes a reference (File.TryRetain).
type Cache struct {
	softLimit, hardLimit int // numbers of files; see New

	reads, replicaReads *iosched.Queue // pace the loading of files into the page cache; see New
	closer              closer         // closes descriptors in the background
	numOpen             atomic.Int64   // files from Open that still have a reference
	lastRefusal         wait.Moment    // when Fill last returned ErrAllInUse

	mu   sync.Mutex
	ring []*Slot // the slots that Put has filled; some may have been emptied since
	hand int     // index in ring

	prefetches atomic.Int32 // background loads of File.Prefetch that are in progress
}

// New returns a Cache. It evicts unused files when more than softLimit slots are filled, and refuses to fill a slot when
// hardLimit files are in use. reads is the queue in which File.Load waits, and replicaReads is that of File.LoadForReplica.
func New(softLimit, hardLimit int, reads, replicaReads *iosched.Queue) *Cache {
	return &Cache{softLimit: softLimit, hardLimit: hardLimit, reads: reads, replicaReads: replicaReads}
}

// Adopt takes ownership of fd, which does not count towards the limits. The caller holds the only reference.
func (c *Cache) Adopt(fd int) *File {
	f := &File{Fd: fd, cache: c}
	f.refs.Store(1)
	return f
}

// Open opens path for reading, even beyond the hard limit. The caller holds the only reference.
func (c *Cache) Open(path string) (*File, error) {
	fd, err := vfs.OpenToRead(path)
	if err != nil {
		return nil, err
	}
	f := c.Adopt(fd)
	f.countsAsOpen = true
	c.numOpen.Add(1)
	return f, nil
}

// Fill opens path for reading and puts it into the empty slot s. It returns the file with a reference for the caller,
// or ErrAllInUse. Calls for one slot must not overlap.
func (c *Cache) Fill(s *Slot, path string) (*File, error) {
	if err := c.makeRoom(); err != nil {
		return nil, err
	}
	f, err := c.Open(path)
	if err != nil {
		return nil, err
	}
	f.TryRetain() // a second reference for the caller, because Put gives the first to the slot; cannot fail
	c.Put(s, f)
	return f, nil
}

// Put hands the caller's reference to f over to the empty slot s, and closes other files if too many are open.
func (c *Cache) Put(s *Slot, f *File) {
	s.file.Store(f)
	c.mu.Lock()
	defer c.mu.Unlock()
	if !s.inRing {
		s.inRing = true
		c.ring = append(c.ring, s)
	}
	// Two rounds of the ring reach every unused file: the first clears its used bit, and the second closes it. The slot that
	// was just filled is not evicted.
	for tries := min(2*len(c.ring), maxEvictionScan); len(c.ring) > c.softLimit && tries > 0; tries-- {
		c.advanceHand(s)
	}
}

// makeRoom closes unused files until another one may be opened, or returns ErrAllInUse. A descriptor that is still waiting
// for the background closer counts towards the hard limit, so at the limit makeRoom also waits for the closer.
func (c *Cache) makeRoom() error {
	if c.numOpen.Load()+c.closer.backlog.Load() < int64(c.hardLimit) {
		return nil
	}
	defer c.closer.wait() // runs last, without c.mu, and so also waits for the files that are evicted below
	c.mu.Lock()
	defer c.mu.Unlock()
	// As in Put, two rounds of the ring reach every unused file.
	for tries := 2 * len(c.ring); tries > 0 && c.numOpen.Load() >= int64(c.hardLimit); tries-- {
		c.advanceHand(nil)
	}
	if c.numOpen.Load() >= int64(c.hardLimit) {
		c.lastRefusal.Mark()
		return ErrAllInUse
	}
	return nil
}

// Contended reports whether Fill has recently refused a reader.
func (c *Cache) Contended() bool { return c.lastRefusal.Age() < contentionWindow }

// CloseUnused empties all slots whose files are not being read. As in Put, that takes two rounds of the hand.
func (c *Cache) CloseUnused() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for tries := 2 * len(c.ring); tries > 0; tries-- {
		c.advanceHand(nil)
	}
}

// AwaitClosed waits until all files whose last reference was released before the call are closed.
func (c *Cache) AwaitClosed() { c.closer.wait() }

// advanceHand moves the clock hand over one slot, and empties the slot unless its file was used since the last round. A
// file that is being read is kept, because the next reader would open it a second time. If keep is not nil, that slot is
// never emptied. c.mu must be held.
func (c *Cache) advanceHand(keep *Slot) {
	if len(c.ring) == 0 {
		return
	}
	if c.hand >= len(c.ring) {
		c.hand = 0
	}
	victim := c.ring[c.hand]
	if victim == keep {
		c.hand++
		return
	}
	f := victim.file.Load()
	if f != nil {
		wasUsed := f.recentlyUsed.Swap(false)
		if wasUsed || f.Shared() { // Shared means that a reader holds a reference, in addition to the slot's
			c.hand++
			return
		}
	}
	// Empty the slot. Slot.Close does not take c.mu, so it may get there first, and then releases the reference itself.
	if f != nil && victim.file.CompareAndSwap(f, nil) {
		f.Release()
	}
	victim.inRing = false
	// Remove the slot from the ring. The last slot takes its place, and is examined next.
	last := len(c.ring) - 1
	c.ring[c.hand], c.ring[last] = c.ring[last], nil
	c.ring = c.ring[:last]
}
