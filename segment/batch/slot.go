package batch

// Slot limits how much memory a process uses at a time to decompress or copy batches. A caller wraps such work in Do or
// Hold, which may wait until the memory is available. Both fail without calling f if the caller no longer wants the
// result.
type Slot interface {
	// Do calls f, which may decompress the batch to at most limit bytes. If f fails with ErrBomb, which means that the batch
	// exceeds the limit, Do may call f again with a higher limit.
	Do(b Batch, f func(limit int) error) error
	// Hold calls f, which may copy n bytes of stored batches into memory, and may call Do.
	Hold(n int, f func() error) error
}

// Unlimited is a Slot that never waits.
type Unlimited struct{}

// Do implements Slot.
func (Unlimited) Do(_ Batch, f func(limit int) error) error { return f(MaxDecompressedBytes) }

// Hold implements Slot.
func (Unlimited) Hold(_ int, f func() error) error { return f() }
