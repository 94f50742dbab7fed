package segment

import (
	"math"
	"slices"

	"millrace/segment/batch"
	"millrace/segment/epoch"
)

// Followers truncate their logs by the leader epochs, so a wrong entry in leader-epoch-checkpoint can lose records.
// Kafka's format for that file has no room for a checksum. Recovery therefore compares the file with the batches at which
// epochs begin, which takes one lookup for each epoch that has records.
//
// An entry that begins at the log end offset has no batch, and cannot be checked. Nothing relies on such an entry.
// Elections use the epoch of the last record, and the entry is replaced when the replica leads or follows again.

// checkEpochs rebuilds the leader epochs from the log if a batch contradicts them.
func (r *logRecovery) checkEpochs() error {
	start, end := r.start, r.segmentsEndOffset()
	if start >= end {
		return nil
	}
	// Check the first and the last offset of the log, and both sides of each change of epoch.
	offsets := []int64{start, end - 1}
	for _, e := range r.epochs.Entries() {
		offsets = append(offsets, e.StartOffset-1, e.StartOffset)
	}
	offsets = slices.DeleteFunc(offsets, func(offset int64) bool { return offset < start || offset >= end })
	slices.Sort(offsets)
	// Each iteration checks the n offsets that lie in one segment.
	for len(offsets) > 0 {
		seg := r.segments.at(offsets[0])
		n, _ := slices.BinarySearch(offsets, seg.nextOffset)
		n = max(n, 1) // makes progress even if the offset is in a gap after seg
		match, err := r.epochsMatch(seg, offsets[:n])
		if err != nil {
			return err
		}
		if !match {
			return r.rebuildEpochs()
		}
		offsets = offsets[n:]
	}
	return nil
}

// epochsMatch reports whether the batches at the given offsets of seg have the leader epochs that r.epochs has for them.
// offsets must be sorted. A batch that is corrupt or cannot be read counts as a match.
func (r *logRecovery) epochsMatch(seg *segment, offsets []int64) (bool, error) {
	const anyEpoch = math.MinInt32
	const checkCRC = false // BatchAt then reads only the header
	scanner, err := r.dir.scanFile(seg)
	if err != nil {
		return false, err
	}
	defer scanner.Close()
	idx := seg.indexes.Load()
	if idx == nil { // the segment's indexes are not open
		const trimFiles = false
		idx, _ = openIndexes(seg.path, seg.baseOffset, trimFiles) // after an error, seek returns the first batch
		defer idx.release()
	}
	pos, minOffset := int64(0), seg.baseOffset // minOffset is the lowest base offset that the batch at pos may have
	for _, offset := range offsets {
		// Skip ahead with the index if that helps, and then read headers up to the first batch with records at or after
		// offset.
		if indexedPos, indexedOffset := seg.seek(scanner, idx, offset); indexedPos > pos {
			pos, minOffset = indexedPos, indexedOffset
		}
		for {
			b, err := scanner.BatchAt(pos, minOffset, anyEpoch, checkCRC)
			nextBad, ok := seg.badAt(pos) // the first corrupt range at or after pos
			inCorruptRange := ok && pos >= nextBad.From
			if err != nil || b == nil || inCorruptRange {
				break // this offset cannot be checked; go on with the next
			}
			if b.LastOffset() < offset || b.Count() == 0 { // too early, or empty: try the next batch
				pos, minOffset = pos+int64(b.Size()), b.NextOffset()
				continue
			}
			if showsEpoch(b) && r.epochs.At(b.LastOffset()) != b.LeaderEpoch() {
				return false, nil
			}
			break // no contradiction at this offset
		}
	}
	return true, nil
}

// showsEpoch reports whether a batch tells the leader epoch of its offsets. An empty batch may stand for several epochs.
func showsEpoch(b batch.Batch) bool { return b.LeaderEpoch() >= 0 && b.Count() > 0 }

// rebuildEpochs replaces r.epochs with the leader epochs in all batches of the log. No CRC covers a batch's epoch, so an
// epoch may be corrupt. In an intact log the epochs never fall. Where they do, the neighboring batches decide which one
// is wrong.
func (r *logRecovery) rebuildEpochs() error {
	var entries []epoch.Entry
	start := r.start
	batchesInEntry := 0 // how many batches have been read since the last entry began, including its first
	ignoreCorruption := func(skippedRange) {}
	err := r.replayBatches(start, batchReplay{onSkipped: ignoreCorruption, onBatch: func(b batch.Batch) {
		if !showsEpoch(b) {
			return
		}
		e := epoch.Entry{Epoch: b.LeaderEpoch(), StartOffset: max(b.BaseOffset(), start)}
		n := len(entries)
		switch {
		case n == 0 || e.Epoch > entries[n-1].Epoch:
			entries = append(entries, e)
			batchesInEntry = 0
		case e.Epoch == entries[n-1].Epoch: // the epoch continues

		// In the remaining cases the epoch falls. Each example lists the epochs of consecutive batches, ending with b.
		case batchesInEntry > 1: // 5 5 3: the 3 is wrong, and is ignored
		case n > 1 && e.Epoch < entries[n-2].Epoch: // 4 5 3: the 3 is wrong, and is ignored
		case n > 1 && e.Epoch == entries[n-2].Epoch: // 4 9 4: the 9 is wrong, and is removed
			entries = entries[:n-1]
		default: // 4 9 5: the 9 is wrong, and is replaced with 5
			entries[n-1].Epoch = e.Epoch
		}
		batchesInEntry++
	}})
	if err != nil {
		return err
	}
	r.dir.log.Warn("leader-epoch-checkpoint does not match the batches; rebuilt it from the log", "dir", r.path)
	r.epochs = epoch.NewCache(entries)
	return nil
}
