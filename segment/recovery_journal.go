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
	"millrace/segment/dirname"
	"millrace/segment/journal"
	"millrace/segment/scan"
	"millrace/segment/vfs"
)

// journalDir is where the files of the commit journal are, in the log dir.
const journalDir = ".journal"

// openJournal takes what a crash left in the journal to the segment files and starts with an empty journal. Nothing
// else uses the dir yet. A crash in it leaves the journal as it was, or what is written there already.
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
	if found.Missing > 0 {
		d.log.Error("commit journal is damaged; what is damaged of the turns is lost unless it is in the segments", "dir", path,
			"turns", found.Missing)
		d.stats.corruptRanges.Add(1)
	}
	if len(found.Entries) > 0 {
		if err := d.replay(found.Entries); err != nil {
			return fmt.Errorf("replay journal: %w", err)
		}
		d.log.Info("commit journal replayed", "dir", d.opts.Path, "turns", found.Groups, "entries", len(found.Entries), "bytes", found.Bytes)
	}
	if found.Missing > 0 || d.replayed.persisted.Load() {
		d.replayed.persist(d)
	}
	if err := journal.Discard(d.disk, path); err != nil {
		return err
	}
	if err := d.space.RetryWithReserve(func() error { return d.disk.Mkdir(path) }); err == nil {
		err = vfs.SyncDir(d.disk, d.opts.Path)
		if err != nil {
			return err
		}
	} else if !errors.Is(err, fs.ErrExist) {
		return err
	}
	bytes, files := d.journalSize()
	d.journal = journal.New(d.disk, path, bytes, files, d.directFlag != 0, func(path string) { d.deleter.Schedule(0, path) })
	return nil
}

const (
	defaultJournalBytes = 256 << 20
	minJournalBytes     = 1 << 20
	// journalFiles is how many files the journal may have where there is space. A start after a crash has to replay them, which took 20 to
	// 34 s for 3 GB.
	journalFiles = 16
)

// LoadBytes is the most memory that a log dir with so many bytes of slabs takes besides, while the journal's files are written to the
// segments. With fewer slabs than that it is none, or little on a small file system.
func LoadBytes(slabs int64) int64 {
	if slabs < defaultJournalBytes {
		return 0
	}
	return defaultJournalBytes
}

// journalSize is the size of the largest journal file, bytes, and how many there may be: all together take a sixteenth of the file
// system, if that is enough for the fewest.
func (d *Dir) journalSize() (bytes int64, files int) {
	total, _ := d.Usage()
	share := total / 16
	if d.opts.JournalBytes > 0 {
		return alignUp(d.opts.JournalBytes, blockSize), journal.MinFiles
	}
	bytes = alignUp(max(min(share/journal.MinFiles, defaultJournalBytes), minJournalBytes), blockSize)
	return bytes, int(max(min(share/bytes, journalFiles), journal.MinFiles))
}

// replay writes the entries to their segment files, and those to the disk.
func (d *Dir) replay(entries []journal.Entry) error {
	byName := map[string][]journal.Entry{}
	for _, e := range entries {
		byName[e.Name] = append(byName[e.Name], e)
	}
	names := slices.Collect(maps.Keys(byName))
	flush, together := d.disk.Fsync, vfs.PreferSyncfs(d.disk, len(names))
	if together {
		flush = func(int) error { return nil }
	}
	err := vfs.Parallel(len(names), func(i int) error { return d.replayLog(names[i], byName[names[i]], flush) })
	if err == nil && together {
		err = d.syncfs()
	}
	return err
}

// replayLog writes the entries of one partition directory: what is above the recovery point, of the topic that has
// the directory now, to segments that are still there.
func (d *Dir) replayLog(name string, entries []journal.Entry, flush func(fd int) error) error {
	path := filepath.Join(d.opts.Path, name)
	id, err := readTopicID(path)
	if errors.Is(err, fs.ErrNotExist) {
		if _, serr := os.Lstat(path); errors.Is(serr, fs.ErrNotExist) {
			return nil // deleted
		}
		err = fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	last := entries[len(entries)-1].TopicID
	if err == nil && CorruptTopicID(id, last) {
		err = fmt.Errorf("%w: topic id %x in %s, %x in the journal", ErrCorrupt, id, partitionMetaFile, last)
	}
	if errors.Is(err, ErrCorrupt) {
		// The log will not open before somebody has mended the file; what it was acknowledged is kept until then.
		d.log.Error("directory does not say whose it is; the journal's last word on it counts", "dir", path, "err", err)
		id, err = last, nil
	}
	if err != nil {
		return err
	}
	recovered := int64(0)
	if topic, partition, ok := dirname.ParsePartition(name); ok {
		recovered, _ = d.recoveryPoints.Get(topic, partition)
	}
	for len(entries) > 0 {
		n := 1
		for n < len(entries) && entries[n].Segment == entries[0].Segment {
			n++
		}
		if err := d.replaySegment(path, id, recovered, entries[:n], flush); err != nil {
			return err
		}
		entries = entries[n:]
	}
	return nil
}

// replaySegment writes entries of one segment.
func (d *Dir) replaySegment(dir string, id [16]byte, recovered int64, entries []journal.Entry, flush func(fd int) error) error {
	fd, end := -1, int64(0)
	for _, e := range entries {
		if e.TopicID != id || e.End <= recovered {
			continue
		}
		if fd < 0 {
			file := filepath.Join(dir, baseName(e.Segment)+logSuffix)
			if _, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) {
				return nil // retention took it
			}
			var err error
			if fd, err = d.disk.Open(file, unix.O_RDWR); err != nil {
				return err
			}
			defer unix.Close(fd)
		}
		pieces := validBatches
		if !e.Suspect {
			pieces = wholeEntry
		}
		for at, b := range pieces(&e) {
			if e.Suspect && containsBatch(fd, e.Position+at, b) {
				continue
			}
			if err := d.disk.WriteAt(fd, b, e.Position+at); err != nil {
				return fmt.Errorf("%s: %w", dir, err)
			}
			d.stats.replayedBytes.Add(int64(len(b)))
		}
		end = max(end, e.End)
	}
	if fd < 0 {
		return nil
	}
	d.replayed.add(filepath.Base(dir), end)
	if err := flush(fd); err != nil {
		return err
	}
	// Direct writes follow, and recovery reads past the page cache.
	_ = unix.Fadvise(fd, 0, 0, unix.FADV_DONTNEED)
	return nil
}

// containsBatch says that a segment has the batch at pos already. The CRC covers neither its offset nor its leader epoch: the segment's are right
// unless a crash has torn its header, which leaves zeros up to the next sector.
func containsBatch(fd int, pos int64, b batch.Batch) bool {
	const sector, crcAt = 512, 17 // the CRC, and all that it covers
	own := make(batch.Batch, len(b))
	if readFull(fd, own, pos) != nil || own.Size() != len(b) || !bytes.Equal(own[crcAt:], b[crcAt:]) {
		return false
	}
	head := own[:min((sector-pos%sector)%sector, crcAt)]
	return len(head) == crcAt || !scan.AllZero(head) || scan.AllZero(b[:len(head)])
}

// wholeEntry is the entry's data, at 0.
func wholeEntry(e *journal.Entry) iter.Seq2[int64, []byte] {
	return func(yield func(int64, []byte) bool) { yield(0, e.Data) }
}

// validBatches are the batches in the data of an entry that may be damaged, and where in it they are. The segment may have the others: they
// are not written over it.
func validBatches(e *journal.Entry) iter.Seq2[int64, []byte] {
	return func(yield func(int64, []byte) bool) {
		least := e.Segment
		for at := 0; at+headerSize <= len(e.Data); {
			b := batch.Batch(e.Data[at:])
			size := int64(b.Length()) + batch.LogOverhead
			if b.Magic() != 2 || size < headerSize || size > int64(len(b)) || b.BaseOffset() < least || b.LastOffsetDelta() < 0 ||
				b.NextOffset() > e.End || !b[:size].ValidCRC() {
				at++
				continue
			}
			if !yield(int64(at), b[:size]) {
				return
			}
			at, least = at+int(size), b.NextOffset()
		}
	}
}

// replayedFile says where logs have to reach that a start after damage to the journal has not settled yet. It has the format of a
// checkpoint, with names of partition directories.
const replayedFile = ".millrace_replayed"

// replayedOffsets is up to which offset the journal had records of logs that were not opened since, by the names of their
// directories. A log's bytes are in the journal only if all before them are durable: what is missing below that offset was
// acknowledged. It is no recovery point: above that, each batch has to be checked.
//
// Nothing is missing as long as the journal is whole. Where it was damaged, a start that is killed before it has settled the logs
// leaves the offsets to the next one: they are the only sign that what lies behind the damage counts.
type replayedOffsets struct {
	*checkpointfile.File
	persisted atomic.Bool // some are on the disk
}

// load takes over what a start that was not finished has left.
func (r *replayedOffsets) load(d *Dir) (err error) {
	r.File, err = checkpointfile.Load(d.disk, filepath.Join(d.opts.Path, replayedFile))
	r.persisted.Store(err != nil || r.Len() > 0)
	if errors.Is(err, checkpointfile.ErrCorrupt) {
		d.log.Error("records behind damage to the journal may be cut", "err", err)
		return nil
	}
	return err
}

func (r *replayedOffsets) add(name string, end int64) { r.Set(name, 0, max(r.end(name), end)) }

func (r *replayedOffsets) end(name string) int64 {
	end, _ := r.Get(name, 0)
	return end
}

func (r *replayedOffsets) forget(name string) { r.Remove(name, 0) }

// persist has the next start know, too.
func (r *replayedOffsets) persist(d *Dir) {
	r.persisted.Store(true)
	if err := d.space.RetryWithReserve(r.Write); err != nil {
		d.log.Error("if this start is killed the next one may cut records behind damage to the journal", "err", err)
	}
}

// prune takes logs that were opened from the disk, once their recovery points are there: a successor, or the log itself once
// it is cut, need not reach as far.
func (r *replayedOffsets) prune(d *Dir) {
	if !r.persisted.Load() {
		return
	}
	err := d.recoveryPoints.Write()
	if err == nil {
		err = r.Write()
	}
	if err == nil && r.Len() == 0 {
		r.persisted.Store(false)
		err = d.disk.Remove(filepath.Join(d.opts.Path, replayedFile))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.log.Warn("what the journal had is not settled", "dir", d.opts.Path, "err", err)
	}
}
