package segment

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"millrace/segment/batch"
	"millrace/segment/checkpointfile"
	"millrace/segment/dirmeta"
	"millrace/segment/journal"
	"millrace/segment/scan"
	"millrace/segment/space"
	"millrace/segment/vfs"
)

// The journal is the write-ahead log that all logs of a log dir share. After a crash, it may hold acknowledged records that were
// not yet written back to their segments. Each journal entry is a range of bytes of one segment file. Before any log is opened,
// this file replays the entries by writing them to their positions, and then discards the journal.
//
// A commit group is one write to the journal. If a group is corrupt, its entries are Suspect, and only their valid
// batches are replayed. Dir.replayed (replayedOffsets, below) then tells the recovery of each log which records may have been
// lost.

// journalDir is the subdirectory of a log dir that holds the commit journal.
const journalDir = ".journal"

// openJournal replays the journal that a crash left into the segment files, and starts an empty journal. Nothing else
// uses the dir yet. It is safe to interrupt, because the old journal is discarded only after the replay is on disk.
func (d *Dir) openJournal() error {
	path := filepath.Join(d.opts.Path, journalDir)
	found, err := journal.Scan(path)
	if err != nil {
		return err
	}
	defer found.Close()
	if err := d.replayed.load(d); err != nil {
		return err
	}

	// Report what is wrong with the journal. Where a loss cannot be attributed to particular logs, mark all of them.
	if found.Repaired > 0 {
		d.log.Warn("corrected a wrong byte in the commit journal; no record is lost, but check the disk",
			"dir", path, "commit_groups", found.Repaired)
	}
	if found.Unattributed { // a corrupt group had entries whose logs are unknown
		if err := d.replayed.markAll(d, replayedSuspect); err != nil {
			return err
		}
	}
	lost := d.lostJournalFiles()
	if len(lost) > 0 {
		d.log.Error("files of the commit journal are missing or too short; any partition may have lost its newest records",
			"dir", d.opts.Path, "files", lost)
		d.stats.CorruptRanges.Add(1)
		if err := d.replayed.markAll(d, replayedFileLost); err != nil {
			return err
		}
	}
	if found.Missing > 0 { // commit groups that were written, but are corrupt or absent
		d.log.Error("commit journal is corrupt; the affected records are lost unless they are already in the segments",
			"dir", path, "commit_groups", found.Missing)
		d.stats.CorruptRanges.Add(1)
	}

	// Replay the entries.
	if len(found.Entries) > 0 {
		if err := d.replay(found.Entries); err != nil {
			return fmt.Errorf("replay journal: %w", err)
		}
		d.log.Info("commit journal replayed", "dir", d.opts.Path,
			"commit_groups", found.Groups, "entries", len(found.Entries), "bytes", found.Bytes)
	}

	// Discard the old journal. It is the evidence of any loss, so save what it has shown first.
	savedByEarlierStartup := d.replayed.persisted.Load()
	if found.Missing > 0 || len(lost) > 0 || savedByEarlierStartup {
		d.replayed.persist(d)
	}
	// The file .millrace_ends lists the journal's files. Take them off that list, or the next start would report them as lost.
	if err := d.unlistJournal(); err != nil {
		return err
	}
	if err := journal.Discard(d.disk, path); err != nil {
		return err
	}

	// Start the new journal. If the disk is full, its directory is created later, with its first file.
	if err := d.space.RetryWithReserve(d.createJournalDir); err != nil && !vfs.IsNoSpace(err) {
		return err
	}
	bytes, files := d.journalSize()
	d.journal = journal.New(d.disk, path, bytes, files, d.directFlag != 0, d.removeJournalFile)
	d.journal.OnCreated = d.listJournalFile
	return nil
}

// createJournalDir durably creates the directory of the journal, unless that has been done.
func (d *Dir) createJournalDir() error {
	if d.preallocator.journalDirDurable {
		return nil
	}
	err := d.disk.Mkdir(filepath.Join(d.opts.Path, journalDir))
	if err == nil || errors.Is(err, fs.ErrExist) {
		err = vfs.SyncDir(d.disk, d.opts.Path)
	}
	d.preallocator.journalDirDurable = err == nil
	return err
}

const (
	// defaultJournalBytes is the size of the largest journal file. Recovery reads each file that is in use completely.
	defaultJournalBytes = 128 << 20
	minJournalBytes     = 1 << 20
	// maxJournalFiles is the largest number of files that the journal may have. Each checkpoint frees files for reuse. With
	// thousands of busy logs, checkpoints are expensive and therefore rare (see perLogCheckpointDivisor), and only then are all
	// the files needed. Recovery accepts any number and size of files.
	maxJournalFiles = 8
	// replayWriteBytes is the size up to which adjacent entries are joined for replay.
	replayWriteBytes = 1 << 20
)

// journalSize returns the size of the largest journal file, and how many files the journal may have. Unless
// DirOptions.JournalBytes is set, the journals of all log dirs on a file system take at most a sixteenth of it together.
// But each journal gets at least journal.MinFiles files of minJournalBytes.
func (d *Dir) journalSize() (bytes int64, files int) {
	diskBytes, _ := d.Usage()
	share := diskBytes / 16 / max(d.opts.Device.numDirs, 1) // for this log dir's journal
	if d.opts.JournalBytes > 0 {
		return alignUp(d.opts.JournalBytes, blockSize), journal.MinFiles
	}
	// Make the files as large as possible for journal.MinFiles of them. If the share is larger than that, allow more files.
	bytes = alignUp(max(min(share/journal.MinFiles, defaultJournalBytes), minJournalBytes), blockSize)
	files = int(max(min(share/bytes, maxJournalFiles), journal.MinFiles))
	return bytes, files
}

// replay writes the entries to their segment files, for several logs in parallel, and flushes the files.
func (d *Dir) replay(entries []journal.Entry) error {
	byName := map[string][]journal.Entry{}
	for _, e := range entries {
		byName[e.Name] = append(byName[e.Name], e)
	}
	names := slices.Collect(maps.Keys(byName))
	flush := d.disk.Fsync
	useSyncfs := vfs.PreferSyncfs(d.disk, len(names)) // one syncfs replaces the flushes of all files
	if useSyncfs {
		flush = func(int) error { return nil }
	}
	err := vfs.Parallel(len(names), func(i int) error { return d.replayLog(names[i], byName[names[i]], flush) })
	if err == nil && useSyncfs {
		err = d.syncfs()
	}
	return err
}

// replayLog replays the entries of one partition directory. It skips entries below the recovery point, entries of an
// earlier topic with the same name, and entries of deleted segments.
func (d *Dir) replayLog(name string, entries []journal.Entry, flush func(fd int) error) error {
	path := filepath.Join(d.opts.Path, name)
	id, exists, err := d.replayTopicID(path, entries[len(entries)-1].TopicID)
	if err != nil {
		return err
	}
	if !exists {
		return nil // the partition was deleted
	}
	recoveryPoint := int64(0) // without a recovery point, no entry is skipped as too old
	if topic, partition, ok := dirmeta.ParsePartition(name); ok {
		recoveryPoint, _ = d.recoveryPoints.Get(topic, partition)
	}
	// Replay each run of entries that belong to one segment.
	for len(entries) > 0 {
		n := 1
		for n < len(entries) && entries[n].Segment == entries[0].Segment {
			n++
		}
		if err := d.replaySegment(path, id, recoveryPoint, entries[:n], flush); err != nil {
			return err
		}
		entries = entries[n:]
	}
	return nil
}

// replayTopicID returns the topic ID of the partition directory at path, which tells its journal entries from those of an
// earlier topic. If partition.metadata is missing or corrupt, it returns newestID, the topic ID of the newest entry. exists
// is false if there is no such directory.
func (d *Dir) replayTopicID(path string, newestID [16]byte) (id [16]byte, exists bool, err error) {
	id, err = dirmeta.ReadTopicID(path)
	if errors.Is(err, fs.ErrNotExist) {
		if _, serr := os.Lstat(path); errors.Is(serr, fs.ErrNotExist) {
			return id, false, nil
		}
		if _, serr := os.Stat(path); serr != nil {
			return id, false, fmt.Errorf("the journal has records of a partition whose symbolic link leads nowhere; mount its disk, or remove the "+
				"link to give them up: %w", serr)
		}
		// The directory exists without partition.metadata. Treat that like a corrupt file.
		err = fmt.Errorf("%w: %w", dirmeta.ErrCorrupt, err)
	}
	// Topic IDs are random, so two that differ in only a few bytes show a corrupt file and not another topic.
	if err == nil && dirmeta.CorruptTopicID(id, newestID) {
		err = fmt.Errorf("%w: topic ID %x in %s, %x in the journal", dirmeta.ErrCorrupt, id, dirmeta.PartitionFile, newestID)
	}
	if errors.Is(err, dirmeta.ErrCorrupt) {
		// The log does not open until an operator repairs the file. Its acknowledged records must be kept until then.
		d.log.Error("partition.metadata is missing or corrupt; using the topic ID of the newest journal entry",
			"dir", path, "err", err)
		return newestID, true, nil
	}
	return id, true, err
}

// replaySegment replays the entries of one segment in the partition directory dir, and calls flush for the file. It skips
// entries whose topic ID is not id, and those that end at or below recoveryPoint. It modifies entries.
func (d *Dir) replaySegment(dir string, id [16]byte, recoveryPoint int64, entries []journal.Entry, flush func(fd int) error) error {
	entries = slices.DeleteFunc(entries, func(e journal.Entry) bool { return e.TopicID != id || e.End <= recoveryPoint })
	if len(entries) == 0 {
		return nil
	}
	file := filepath.Join(dir, baseName(entries[0].Segment)+logSuffix)
	if _, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) {
		return nil // retention deleted the segment
	}
	fd, err := d.disk.Open(file, unix.O_RDWR)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	var end int64 // the offset after the last replayed record
	for len(entries) > 0 {
		var e journal.Entry
		e, entries = joinAdjacent(entries)
		for at, b := range replayableParts(&e) {
			// A batch from a corrupt group may have a wrong base offset or leader epoch, so prefer the segment's own
			// copy.
			if e.Suspect && containsBatch(fd, e.Position+at, b) {
				continue
			}
			if err := d.disk.WriteAt(fd, b, e.Position+at); err != nil {
				return fmt.Errorf("%s: %w", dir, err)
			}
			d.stats.ReplayedBytes.Add(int64(len(b)))
		}
		end = max(end, e.End)
	}
	d.replayed.add(filepath.Base(dir), end)
	if err := flush(fd); err != nil {
		return err
	}
	// Drop the cached pages: recovery and later writes use direct I/O.
	_ = unix.Fadvise(fd, 0, 0, unix.FADV_DONTNEED)
	return nil
}

// joinAdjacent returns the first entry, extended by the intact entries that continue it. Entries are often smaller than a page, and
// a write of part of a page waits until the kernel has read the rest.
func joinAdjacent(entries []journal.Entry) (joined journal.Entry, rest []journal.Entry) {
	joined = entries[0]
	parts, size := [][]byte{joined.Data}, int64(len(joined.Data))
	for _, e := range entries[1:] {
		continues := e.Position == joined.Position+size
		fits := size+int64(len(e.Data)) <= replayWriteBytes
		if joined.Suspect || e.Suspect || !continues || !fits {
			break
		}
		parts = append(parts, e.Data)
		size += int64(len(e.Data))
		joined.End = e.End
	}
	if len(parts) > 1 {
		joined.Data = bytes.Join(parts, nil)
	}
	return joined, entries[len(parts):]
}

// containsBatch reports whether the segment file already has an intact copy of batch b at pos. b comes from a corrupt
// commit group, so its base offset and leader epoch, which the CRC does not cover, may be wrong. containsBatch therefore
// compares only the length and the bytes from the CRC on. A copy whose header was torn by the crash is not intact.
func containsBatch(fd int, pos int64, b batch.Batch) bool {
	const sector = 512
	const crcAt = 17 // position of the CRC in a batch; the bytes that it covers follow it
	own := make(batch.Batch, len(b))
	if readFull(fd, own, pos) != nil || own.Size() != len(b) || !bytes.Equal(own[crcAt:], b[crcAt:]) {
		return false
	}
	// If a sector boundary lies before the CRC, the sector with the start of the header may never have been written. The
	// bytes up to that boundary are then zeros in the file, but not in b.
	toBoundary := (sector - pos%sector) % sector
	torn := toBoundary < crcAt && scan.AllZero(own[:toBoundary]) && !scan.AllZero(b[:toBoundary])
	return !torn
}

// replayableParts yields the parts of an entry to replay, with their positions in the entry. An intact entry is one part. A suspect
// entry yields only its valid batches, because the segment may have an intact copy of the other bytes.
func replayableParts(e *journal.Entry) iter.Seq2[int64, []byte] {
	return func(yield func(int64, []byte) bool) {
		if !e.Suspect {
			yield(0, e.Data)
			return
		}
		// Search byte by byte for valid batches whose offsets rise and lie within those of the entry.
		minOffset := e.Segment // the lowest base offset that the next batch may have; at first that of the segment
		for at := 0; at+headerSize <= len(e.Data); {
			b := batch.Batch(e.Data[at:])
			size := int64(b.Length()) + batch.LogOverhead
			framed := b.Magic() == 2 && size >= headerSize && size <= int64(len(b))
			offsetsFit := b.BaseOffset() >= minOffset && b.LastOffsetDelta() >= 0 && b.NextOffset() <= e.End
			if !framed || !offsetsFit || !b[:size].ValidCRC() {
				at++
				continue
			}
			if !yield(int64(at), b[:size]) {
				return
			}
			at += int(size)
			minOffset = b.NextOffset()
		}
	}
}

// replayedFile stores the replayedOffsets. It exists from the discovery of a corrupt journal until the recovered logs are on
// disk.
const replayedFile = ".millrace_replayed"

// replayedFile reuses the format of a checkpoint file, which maps a topic and a partition number to an offset. The topic field
// holds the name of a partition directory, and the partition field holds one of these kinds of entry. For the last two kinds,
// only the presence of the entry matters.
const (
	replayedEnd      = 0 // the offset up to which the journal held records
	replayedSuspect  = 1 // a corrupt part of the journal may have held later records
	replayedFileLost = 2 // a lost file of the journal may have held later records
)

// replayedOffsets tells the recovery of each log what the journal held for it, after the journal itself has been discarded.
//
// A log's bytes enter the journal only when all earlier ones are durable, so anything missing below the log's replayedEnd had
// been acknowledged. For example, the journal held a log's offsets 100 to 129, and the group with 110 to 119 is corrupt.
// The gap looks like the end of an interrupted write. Only the replayedEnd of 130 shows that 120 to 129 were acknowledged
// and must not be truncated. That offset is not a recovery point: each batch above the recovery point is still checked.
//
// The entries are used in this order:
//
//  1. openJournal calls load, and adds to the entries with markAll and add.
//  2. If the journal was corrupt or incomplete, openJournal calls persist, in case this startup is interrupted.
//  3. The recovery of each log reads its entries with end and mayHaveHeld, and then calls forget.
//  4. When the recovered logs are on disk, prune removes the forgotten entries from replayedFile too.
type replayedOffsets struct {
	*checkpointfile.File
	persisted atomic.Bool // replayedFile exists
}

// load reads the offsets that an interrupted startup left.
func (r *replayedOffsets) load(d *Dir) (err error) {
	r.File, err = checkpointfile.LoadOwn(d.disk, filepath.Join(d.opts.Path, replayedFile))
	// A missing file is not an error, and has no entries. So an error or an entry shows that the file exists.
	r.persisted.Store(err != nil || r.Len() > 0)
	if errors.Is(err, checkpointfile.ErrCorrupt) {
		d.log.Error("replayed offsets are corrupt; recovery may truncate records that follow corruption in the journal",
			"err", err)
		return r.markAll(d, replayedSuspect)
	}
	return err
}

// markAll notes that every log with a directory may have lost its newest records. kind is replayedSuspect or replayedFileLost.
func (r *replayedOffsets) markAll(d *Dir, kind int32) error {
	entries, err := os.ReadDir(d.opts.Path) // even with an error, mark the entries that were read
	for _, e := range entries {
		_, _, isPartition := dirmeta.ParsePartition(e.Name())
		_, isFuture := dirmeta.ParseFuture(e.Name()) // a replica that is being moved to this log dir
		if isPartition || isFuture {
			r.Set(e.Name(), kind, 0) // the offset is unused
		}
	}
	return err
}

// mayHaveHeld reports whether a corrupt or incomplete journal may have held records of a log at or after offset.
//
// A lost journal file does not count for the metadata log. Marking that log as damaged stops the node, although the lost
// file may have been unused. If the metadata log did lose records, the end offset stored in .millrace_ends reveals the loss.
func (r *replayedOffsets) mayHaveHeld(l *logFiles, offset int64) bool {
	_, suspect := r.Get(l.name, replayedSuspect)
	_, fileLost := r.Get(l.name, replayedFileLost)
	inLostFile := fileLost && l.priority != space.Metadata
	if suspect || inLostFile {
		return true
	}
	// The offsets are persisted only if the journal was corrupt or incomplete, at this startup or at an interrupted one.
	return r.persisted.Load() && offset < r.end(l.name)
}

// add records that the journal held records up to offset end for the partition directory name.
func (r *replayedOffsets) add(name string, end int64) {
	r.Set(name, replayedEnd, max(r.end(name), end))
}

// end returns the highest offset that was recorded with add, or 0.
func (r *replayedOffsets) end(name string) int64 {
	end, _ := r.Get(name, replayedEnd)
	return end
}

// forget removes the entries of a log, in memory. It is called when the log has been opened.
func (r *replayedOffsets) forget(name string) {
	r.Remove(name, replayedEnd)
	r.Remove(name, replayedSuspect)
	r.Remove(name, replayedFileLost)
}

// persist writes the offsets for the next startup.
func (r *replayedOffsets) persist(d *Dir) {
	r.persisted.Store(true)
	if err := d.space.RetryWithReserve(r.Write); err != nil {
		d.log.Error("failed to save replayed offsets; a crash during this startup may lose records that follow corruption "+
			"in the journal", "err", err)
	}
}

// prune removes the entries of the opened logs from replayedFile, and removes the file once it is empty. An opened log may
// later be truncated or re-created, and then end below its entry. The next recovery would take that for a loss.
//
// Recovery has derived the list of damaged logs and the recovery points from the entries. prune writes the files of both first,
// so that a crash cannot lose what the entries have shown.
func (r *replayedOffsets) prune(d *Dir) {
	if !r.persisted.Load() {
		return
	}
	err := errors.Join(d.damage.Write(), d.recoveryPoints.Write())
	if err == nil {
		err = r.Write()
	}
	if err == nil && r.Len() == 0 {
		r.persisted.Store(false)
		err = d.disk.Remove(filepath.Join(d.opts.Path, replayedFile))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.log.Warn("failed to update the file of replayed offsets", "dir", d.opts.Path, "err", err)
	}
}
