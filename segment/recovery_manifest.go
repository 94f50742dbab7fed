package segment

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"millrace/segment/dirmeta"
	"millrace/segment/epoch"
	"millrace/segment/manifest"
	"millrace/segment/vfs"
)

// A clean shutdown writes a manifest (.millrace_stopped) with everything that is needed to open the logs, so that the
// next startup opens none of their files and lists none of their directories.
//
// If Kafka uses the log dir before the next startup, the manifest is out of date. Millrace therefore writes the manifest's
// ID into the clean-shutdown marker (.kafka_cleanshutdown), and accepts the manifest only if the marker still has that ID.
// A marker that Kafka writes has no ID.
//
// Even with a valid manifest, startup compares each log's modification times and segment sizes with the log's entry. A log
// that differs or has no entry is recovered from its files.

// maxManifestSnapshotBytes keeps the manifest cheaper to read than the logs: a log with a larger producer snapshot is
// left out.
const maxManifestSnapshotBytes = 64 << 10

// manifestCache holds the manifest's entries for the logs that have not been opened yet.
type manifestCache struct {
	mu   sync.Mutex
	logs map[topicPartition]*manifest.Entry
}

// loaded reports whether the last shutdown was a clean one of Millrace that left a usable manifest.
func (s *manifestCache) loaded() bool { return s.logs != nil }

// take removes and returns a log's entry, so that it cannot be applied to a later log of the same name. It returns nil
// if there is no entry.
func (s *manifestCache) take(tp topicPartition) *manifest.Entry {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := s.logs[tp]
	delete(s.logs, tp)
	return found
}

// manifestEntry describes a closed log. It returns nil if the next startup must recover the log from its files. deleting
// is the set of directories in which files still await removal. Log.mu must be held.
func (l *Log) manifestEntry(deleting map[string]bool) *manifest.Entry {
	n := len(l.segments)
	hasNoFiles := n == 0 || l.directory.absent()
	hasUnwrittenBatches := l.lifecycle == logAbandoned
	atUnusualPath := l.path != l.dir.logPath(topicPartition{l.topic, l.partition})
	if hasNoFiles || hasUnwrittenBatches || atUnusualPath || deleting[l.path] {
		return nil
	}
	entry := &manifest.Entry{Topic: l.topic, Partition: l.partition, TopicID: l.files.topicID, Epochs: l.epochs.Entries()}
	for i, seg := range l.segments {
		mayBeCorrupt := len(seg.badRanges()) > 0 || seg.suspect.Load()
		indexIncomplete := seg.rebuildingIndex || seg.aborts.dirty
		awaitsSeal := i < n-1 && !seg.sealed()
		if mayBeCorrupt || indexIncomplete || awaitsSeal {
			return nil
		}
		entry.Segments = append(entry.Segments, manifest.Segment{BaseOffset: seg.baseOffset, Size: seg.size})
	}
	last := l.segments[n-1]
	// openFromManifest makes the last segment idle (closed, but ready for appends), trusts its timestamps and indexes, and
	// derives the log end offset from it. Leave out a log for which any of that would be wrong.
	canBeIdle := !last.rolled()
	isTrusted := last.timestampsKnown && len(last.pendingEntries) == 0
	givesLogEnd := l.end.Load() == max(last.nextOffset, l.start.Load())
	if !canBeIdle || !isTrusted || !givesLogEnd {
		return nil
	}
	if len(last.aborts.txns) > 0 {
		return nil // the active segment needs its aborted transactions in memory, and only recovery loads them
	}
	if last.size > 0 && last.lastEpoch > l.epochs.Latest() {
		// openFromManifest would restore lastEpoch from l.epochs, and so set it too low. l.epochs lacks lastEpoch if
		// all batches of that epoch are below the log start offset.
		return nil
	}
	entry.NextOffset = last.nextOffset
	entry.PlainFrom = l.PlainFrom() // from this offset on, no batch is empty or resets the producer state
	entry.FirstTimestamp = last.firstTimestamp
	entry.MaxTimestamp, entry.MaxTimestampAt = last.maxTimestamp, last.maxTimestampOffset
	// The producer snapshot also records where the last abort marker is, so it may be needed even without producers.
	if l.producers.Len() > 0 || l.producers.AbortsEnd() > 0 {
		entry.Producers = l.producers.AppendSnapshot(nil)
		if len(entry.Producers) > maxManifestSnapshotBytes {
			return nil
		}
	}
	entry.DirMtimeNs, entry.MetadataMtimeNs = mtimeNs(l.path), l.directory.metadataMtimeNs
	if entry.DirMtimeNs == 0 || entry.MetadataMtimeNs == 0 { // unknown, so a change could not be detected
		return nil
	}
	return entry
}

// mtimeNs returns the modification time of a file in nanoseconds, or 0 after an error.
func mtimeNs(path string) int64 {
	var st unix.Stat_t
	if unix.Stat(path, &st) != nil {
		return 0
	}
	return st.Mtim.Nano()
}

// topicID returns the topic ID of a partition directory, if the directory is unchanged since the shutdown.
func (s *manifestCache) topicID(topic string, partition int32, path string) (id [16]byte, ok bool) {
	s.mu.Lock()
	entry := s.logs[topicPartition{topic, partition}]
	s.mu.Unlock()
	if entry == nil {
		return id, false
	}
	if mtimeNs(path) != entry.DirMtimeNs || mtimeNs(filepath.Join(path, dirmeta.PartitionFile)) != entry.MetadataMtimeNs {
		return id, false
	}
	return entry.TopicID, true
}

// openFromManifest restores the log from its entry. If the files no longer match, it changes nothing and returns false.
func (r *logRecovery) openFromManifest(entry *manifest.Entry) bool {
	// 1. Compare the entry with the checkpoint files, the modification times and the sizes of the segments.
	recoveryPoint, hasRecoveryPoint := r.dir.recoveryPoints.Get(r.topic, r.partition)
	start, _ := r.dir.startOffsets.Get(r.topic, r.partition)
	start = max(start, entry.Segments[0].BaseOffset)
	end := max(entry.NextOffset, start)
	recoveryPointDiffers := hasRecoveryPoint && recoveryPoint != end
	if entry.TopicID != r.topicID || recoveryPointDiffers {
		return false
	}
	if mtimeNs(r.path) != entry.DirMtimeNs || mtimeNs(r.metadataPath()) != entry.MetadataMtimeNs {
		return false
	}
	segments, ok := r.matchingSegments(entry)
	if !ok {
		return false
	}
	if len(entry.Producers) > 0 {
		if err := r.producers.DecodeSnapshot(entry.Producers); err != nil {
			return false
		}
	}

	// 2. Everything matches. Restore the transactions, and make the last segment idle: closed, but ready for appends.
	highWatermark, _ := r.dir.highWatermarks.Get(r.topic, r.partition)
	r.producers.FirstUnstable(highWatermark) // called only to forget the transactions that have ended below it
	last := segments[len(segments)-1]
	last.setState(segmentIdle)
	last.createdMs = r.dir.nowMs()
	last.timestampsKnown = true
	last.firstTimestamp = entry.FirstTimestamp
	last.maxTimestamp, last.maxTimestampOffset = entry.MaxTimestamp, entry.MaxTimestampAt
	r.segments = segments

	// 3. Restore the leader epochs.
	r.epochs = epoch.NewCache(entry.Epochs)
	last.lastEpoch = r.epochs.Latest()
	r.epochs.TruncateFromEnd(end + 1) // drops the epochs that start beyond the end
	// leader-epoch-checkpoint and the manifest may disagree about epochs that have no records. The file must therefore be
	// written again once the log has been appended to. r.epochFile.newest is deliberately left unset, which causes that write.

	// 4. Restore the offsets and the state of the checkpoints.
	r.start = start
	r.plainFrom = entry.PlainFrom
	r.end = end
	if !hasRecoveryPoint { // the file of recovery points was corrupt
		r.dir.recoveryPoints.Set(r.topic, r.partition, end)
	}
	r.checkpoint.recoveryPoint = end
	r.directory.metadataMtimeNs = entry.MetadataMtimeNs
	r.gapsBelow = r.legalGapsBelow(last.baseOffset) // how far Kafka's compaction may have left gaps between segments
	r.checkpoint.snapshotPath = r.snapshotPath(end)
	return true
}

// matchingSegments returns the entry's segments, all marked as sealed. It reports false if a segment's file is missing or
// has another size.
func (r *logRecovery) matchingSegments(entry *manifest.Entry) ([]*segment, bool) {
	segments := make([]*segment, len(entry.Segments))
	for i, listed := range entry.Segments {
		seg := newSegment(r.path, listed.BaseOffset)
		if fi, err := os.Stat(seg.path + logSuffix); err != nil || fi.Size() != listed.Size {
			return nil, false
		}
		seg.size = listed.Size
		seg.nextOffset = entry.NextOffset
		if i < len(segments)-1 {
			seg.nextOffset = entry.Segments[i+1].BaseOffset
			seg.endUnverified = true // the segment is not read, so its end is only assumed
		}
		seg.markRecoveredSealed()
		segments[i] = seg
	}
	return segments, true
}

// cleanShutdownMarker is the content of .kafka_cleanshutdown. Kafka writes the first two fields.
type cleanShutdownMarker struct {
	Version     int    `json:"version"`
	BrokerEpoch int64  `json:"brokerEpoch"`
	ManifestID  string `json:"millraceStopped,omitempty"` // set in every marker that Millrace writes
}

// markerEpochs holds the broker epochs of the clean-shutdown marker. -1 means none.
type markerEpochs struct {
	previous int64        // from the marker that OpenDir has removed
	current  atomic.Int64 // for the marker that Close writes
}

// CleanShutdownEpoch returns the broker epoch in which the log dir was last closed cleanly, with all its logs flushed.
// The broker presents it to the controller as proof that it has lost no data (KIP-966). It returns -1 if the last process
// crashed or had no epoch. OpenDir has durably removed the marker, so the epoch is not returned again after a crash.
func (d *Dir) CleanShutdownEpoch() int64 { return d.brokerEpochs.previous }

// SetBrokerEpoch sets the epoch that a clean Close records. Without this call Close records CleanShutdownEpoch again,
// so a start that is interrupted before the broker has registered does not count as a crash.
func (d *Dir) SetBrokerEpoch(epoch int64) { d.brokerEpochs.current.Store(epoch) }

// writeCleanShutdown writes the manifest and then the clean-shutdown marker.
func (d *Dir) writeCleanShutdown(logs []*Log) error {
	var id [16]byte
	_, _ = rand.Read(id[:]) // never fails
	if err := vfs.WriteAtomic(d.disk, filepath.Join(d.opts.Path, manifestFile), manifest.Encode(id, d.manifestEntries(logs))); err != nil {
		d.log.Warn("failed to write the clean-shutdown manifest; the next startup will be slower",
			"dir", d.opts.Path, "err", err)
	}
	// The ID is set even without a manifest, because it distinguishes this marker from Kafka's.
	m := cleanShutdownMarker{BrokerEpoch: d.brokerEpochs.current.Load(), ManifestID: hex.EncodeToString(id[:])}
	content, err := json.Marshal(m)
	if err != nil {
		return err
	}
	return vfs.WriteAtomic(d.disk, filepath.Join(d.opts.Path, cleanShutdownFile), content)
}

func (d *Dir) manifestEntries(logs []*Log) (list []*manifest.Entry) {
	deleting := d.deleter.PendingDirs()
	for _, l := range logs {
		l.mu.Lock()
		if entry := l.manifestEntry(deleting); entry != nil {
			list = append(list, entry)
		}
		l.mu.Unlock()
	}
	return list
}

// consumeCleanShutdown loads the manifest, and reports whether there was a clean-shutdown marker. It durably removes both
// files, so that a crash of this process is not mistaken for a clean shutdown.
func (d *Dir) consumeCleanShutdown() (clean bool, err error) {
	markerPath := filepath.Join(d.opts.Path, cleanShutdownFile)
	manifestPath := filepath.Join(d.opts.Path, manifestFile)

	// 1. Read the marker, and load the manifest that it names.
	content, err := os.ReadFile(markerPath)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	clean = err == nil
	m := cleanShutdownMarker{BrokerEpoch: -1}
	_ = json.Unmarshal(content, &m) // an unreadable marker names no manifest and no epoch
	d.brokerEpochs.previous = m.BrokerEpoch
	d.brokerEpochs.current.Store(m.BrokerEpoch)
	_, statErr := os.Stat(manifestPath)
	hasManifest := statErr == nil
	if m.ManifestID != "" {
		d.loadManifest(m.ManifestID, manifestPath)
	}

	// 2. Refuse a log dir with old message formats before removing anything. If the operator then goes back to Kafka, Kafka still
	// finds its clean-shutdown marker.
	if err := d.checkMessageFormats(); err != nil {
		return clean, err
	}

	// 3. Record whether Kafka may have compacted the logs since Millrace last ran.
	hasShutdownFile := clean || hasManifest
	if m.ManifestID == "" && hasShutdownFile {
		// A marker without an ID is Kafka's. A manifest without a marker means that Kafka has run and crashed. Either way
		// Kafka may have compacted the logs, so Millrace's own record of compaction is out of date. The second case also
		// arises if Millrace's shutdown was interrupted between its two files, which costs only one more compaction.
		if err := d.compaction.invalidateAfterKafka(d); err != nil {
			return clean, err
		}
	}
	return clean, d.removeShutdownFiles(markerPath, manifestPath)
}

// removeShutdownFiles durably removes the marker and the manifest. Either may be absent.
func (d *Dir) removeShutdownFiles(markerPath, manifestPath string) error {
	removed := false
	for _, p := range []string{markerPath, manifestPath} {
		switch err := d.disk.Remove(p); {
		case err == nil:
			removed = true
		case !errors.Is(err, fs.ErrNotExist):
			return err
		}
	}
	if removed {
		return vfs.SyncDir(d.disk, d.opts.Path)
	}
	return nil
}

// loadManifest reads the manifest that the marker names. If that fails, the logs are recovered from their files.
func (d *Dir) loadManifest(markerID, path string) {
	id, entries, err := manifest.ReadFile(path)
	if got := hex.EncodeToString(id[:]); err == nil && got != markerID {
		err = fmt.Errorf("the manifest has ID %s, but the clean-shutdown marker names %s", got, markerID)
	}
	if err != nil {
		d.log.Warn("cannot use the clean-shutdown manifest; opening the logs from their files", "file", path, "err", err)
		return
	}
	d.manifest.logs = make(map[topicPartition]*manifest.Entry, len(entries))
	for _, e := range entries {
		d.manifest.logs[topicPartition{e.Topic, e.Partition}] = e
	}
}
