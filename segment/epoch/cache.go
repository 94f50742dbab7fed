package epoch

import "slices"

// Entry is a leader epoch and the first offset that was, or will be, written in it.
type Entry struct {
	Epoch       int32
	StartOffset int64
}

// None stands for no entry.
var None = Entry{Epoch: -1, StartOffset: -1}

// Cache is the leader epochs of one log. The zero value is empty.
type Cache struct{ entries []Entry }

// NewCache returns a cache of entries, which must be in ascending order. The cache keeps the slice.
func NewCache(entries []Entry) Cache { return Cache{entries} }

// Entries returns the entries in ascending order. The slice is valid until the cache changes.
func (c *Cache) Entries() []Entry { return c.entries }

// Latest returns the epoch of the newest entry (see Last), or -1 if the cache is empty.
func (c *Cache) Latest() int32 { return c.Last().Epoch }

// Last returns the newest entry, or None if the cache is empty.
func (c *Cache) Last() Entry {
	if len(c.entries) == 0 {
		return None
	}
	return c.entries[len(c.entries)-1]
}

// Assign begins an epoch at offset start. It does nothing if that epoch is already the newest and begins at or before
// start. Otherwise it removes the entries that conflict with the new one: those whose epoch or start offset is the same
// or higher.
func (c *Cache) Assign(epoch int32, start int64) {
	n := len(c.entries)
	if n > 0 && c.entries[n-1].Epoch == epoch && c.entries[n-1].StartOffset <= start {
		return
	}
	conflicts := func(e Entry) bool { return e.Epoch >= epoch || e.StartOffset >= start }
	for n > 0 && conflicts(c.entries[n-1]) {
		n--
	}
	c.entries = append(c.entries[:n], Entry{epoch, start})
}

// EndOffsetFor answers an OffsetForLeaderEpoch query. It returns the largest epoch at or below the given one, and its end
// offset: the start of the next epoch. The newest epoch ends at logEndOffset.
//
// If the given epoch is older than all entries, its records have been deleted from the start of the log. The result is then
// that epoch itself, and the start offset of the first entry. The result is -1, -1 if the cache is empty or epoch is negative.
func (c *Cache) EndOffsetFor(epoch int32, logEndOffset int64) (int32, int64) {
	end := logEndOffset
	for _, e := range slices.Backward(c.entries) {
		if e.Epoch <= epoch {
			return e.Epoch, end
		}
		end = e.StartOffset // the epoch before e ends where e begins
	}
	if epoch >= 0 && len(c.entries) > 0 {
		return epoch, c.entries[0].StartOffset
	}
	return -1, -1
}

// At returns the epoch of the record at offset, or -1 if it is not known.
func (c *Cache) At(offset int64) int32 {
	for i := len(c.entries) - 1; i >= 0; i-- {
		if c.entries[i].StartOffset <= offset {
			return c.entries[i].Epoch
		}
	}
	return -1
}

// TruncateFromEnd removes the epochs that start at or after offset.
func (c *Cache) TruncateFromEnd(offset int64) {
	n := len(c.entries)
	for n > 0 && c.entries[n-1].StartOffset >= offset {
		n--
	}
	c.entries = c.entries[:n]
}

// TruncateFromStart removes the epochs that end at or before offset. The epoch that contains offset then starts there.
func (c *Cache) TruncateFromStart(offset int64) {
	i := len(c.entries) - 1
	for i >= 0 && c.entries[i].StartOffset > offset {
		i--
	}
	if i < 0 {
		return
	}
	c.entries = append(c.entries[:0], c.entries[i:]...)
	c.entries[0].StartOffset = offset
}

// DropContradicted makes the cache agree with a segment that recovery has read. The segment begins at baseOffset and ends
// just before nextOffset. Its last batch has the epoch lastEpoch, which is negative if unknown; nothing changes then.
//
// Suppose that the segment ends with offset 99 in epoch 5, and the cache says that epoch 7 starts at offset 80. That entry is
// wrong, and would cause every append to be refused. DropContradicted removes such entries from the end of the cache: those
// with an epoch above lastEpoch that start before nextOffset. If there were any, it makes lastEpoch the newest epoch, beginning
// at or before baseOffset, and returns true.
func (c *Cache) DropContradicted(lastEpoch int32, nextOffset, baseOffset int64) bool {
	if lastEpoch < 0 {
		return false
	}
	n := len(c.entries) // the number of entries that stay
	for n > 0 && c.entries[n-1].Epoch > lastEpoch && c.entries[n-1].StartOffset < nextOffset {
		n--
	}
	if n == len(c.entries) {
		return false
	}
	c.entries = c.entries[:n]
	c.Assign(lastEpoch, baseOffset)
	return true
}

// DropNewer makes the cache agree with a batch that recovery has read above the recovery point. The batch has the given
// epoch and ends just before nextOffset. If a newer epoch claims to start before nextOffset, the cache was saved before a
// truncation of the log. DropNewer then removes all newer epochs, even those that start at or after nextOffset.
func (c *Cache) DropNewer(epoch int32, nextOffset int64) {
	if c.At(nextOffset-1) <= epoch {
		return
	}
	for len(c.entries) > 0 && c.Latest() > epoch {
		c.entries = c.entries[:len(c.entries)-1]
	}
}
