package segment

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"millrace/segment/epoch"
	"millrace/segment/vfs"
)

// A clean shutdown writes a manifest, .millrace_stopped, with everything that is needed to open the logs, so that the
// next startup opens none of their files and lists none of their directories. The manifest counts only together with a
// clean-shutdown marker that names its ID; a marker of Kafka, which may have run in between, names none. Startup still
// compares each log's modification times and segment sizes, and recovers a log that differs or is not listed.
//
//	"MRSTOP" | version uint16 | ID [16] | number of logs uint32
//	for each log: length uint32 | varints, see manifestEntry.append
//	CRC-32C of all of the above, uint32
//
// Fixed-size integers are big-endian. Version 1 had the same layout, but also listed logs with aborted transactions in
// the last segment, and did not imply that the message formats had been checked.
const (
	manifestMagic       = "MRSTOP"
	manifestVersion     = 2
	manifestHeaderBytes = len(manifestMagic) + 2 + 16 + 4
	// A log with a larger producer snapshot is left out, so that the manifest stays cheaper to read than the logs.
	maxManifestSnapshotBytes = 64 << 10
)

// manifestEntry is the state of a log when it was closed.
type manifestEntry struct {
	topic           string
	partition       int32
	topicID         [16]byte
	dirMtimeNs      int64 // modification time of the directory at shutdown
	metadataMtimeNs int64 // modification time of partition.metadata when it was last read or written
	epochs          []epoch.Entry
	producers       []byte // producer snapshot at the log end offset; empty if there are no producers
	segments        []manifestSegment

	// Of the last segment.
	nextOffset                                   int64
	firstTimestamp, maxTimestamp, maxTimestampAt int64
	baseEpoch                                    int32
}

type manifestSegment struct{ base, size int64 }

// manifest holds the entries of the logs that have not been opened yet.
type manifest struct {
	mu   sync.Mutex
	logs map[topicPartition]*manifestEntry
}

// loaded reports whether the last shutdown was a clean one of Millrace that left a usable manifest.
func (s *manifest) loaded() bool { return s.logs != nil }

// take removes and returns a log's entry, so that it cannot be applied to a later log of the same name. It may be nil.
func (s *manifest) take(l *Log) *manifestEntry {
	return s.forget(topicPartition{l.topic, l.partition})
}

func (s *manifest) forget(tp topicPartition) *manifestEntry {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := s.logs[tp]
	delete(s.logs, tp)
	return found
}

// manifestEntry describes a closed log. It returns nil if the next startup must recover the log from its files.
func (l *Log) manifestEntry(deleting map[string]bool) *manifestEntry {
	n := len(l.segments)
	if n == 0 || l.directory.absent() || l.lifecycle == logAbandoned || l.path != l.dir.logPath(topicPartition{l.topic, l.partition}) || deleting[l.path] {
		return nil
	}
	s := &manifestEntry{topic: l.topic, partition: l.partition, topicID: l.opts.TopicID, epochs: l.epochs.Entries()}
	for i, seg := range l.segments {
		if len(seg.badRanges()) > 0 || seg.suspect.Load() || seg.rebuildingIndex || seg.aborts.dirty || i < n-1 && !seg.sealed() {
			return nil
		}
		s.segments = append(s.segments, manifestSegment{seg.baseOffset, seg.size})
	}
	last := l.segments[n-1]
	if !last.timesKnown || last.rolled() || len(last.pendingEntries) > 0 || l.end.Load() != max(last.nextOffset, l.start.Load()) {
		return nil
	}
	if len(last.aborts.txns) > 0 {
		return nil // the active segment needs them in memory, and only recovery loads them
	}
	s.nextOffset, s.baseEpoch = last.nextOffset, last.baseEpoch
	s.firstTimestamp, s.maxTimestamp, s.maxTimestampAt = last.firstTimestamp, last.maxTimestamp, last.maxTimestampAt
	if l.producers.Len() > 0 {
		if s.producers = l.producers.AppendSnapshot(nil); len(s.producers) > maxManifestSnapshotBytes {
			return nil
		}
	}
	s.dirMtimeNs, s.metadataMtimeNs = mtimeNs(l.path), l.directory.metadataCtimeNs
	if s.dirMtimeNs == 0 || s.metadataMtimeNs == 0 {
		return nil
	}
	return s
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
func (s *manifest) topicID(topic string, partition int32, path string) (id [16]byte, ok bool) {
	s.mu.Lock()
	found := s.logs[topicPartition{topic, partition}]
	s.mu.Unlock()
	if found == nil || mtimeNs(path) != found.dirMtimeNs || mtimeNs(filepath.Join(path, partitionMetaFile)) != found.metadataMtimeNs {
		return id, false
	}
	return found.topicID, true
}

// openFromManifest restores the log from its entry. If the files no longer match, it changes nothing and returns false.
func (l *Log) openFromManifest(s *manifestEntry) bool {
	rp, known := l.dir.recoveryPoints.Get(l.topic, l.partition)
	start, _ := l.dir.startOffsets.Get(l.topic, l.partition)
	start = max(start, s.segments[0].base)
	end := max(s.nextOffset, start)
	if s.topicID != l.opts.TopicID || known && rp != end || mtimeNs(l.path) != s.dirMtimeNs ||
		mtimeNs(filepath.Join(l.path, partitionMetaFile)) != s.metadataMtimeNs {
		return false
	}
	segments := make([]*segment, len(s.segments))
	for i, of := range s.segments {
		seg := newSegment(l.path, of.base)
		if fi, err := os.Stat(seg.path + logSuffix); err != nil || fi.Size() != of.size {
			return false
		}
		seg.size, seg.nextOffset = of.size, s.nextOffset
		if i < len(segments)-1 {
			seg.nextOffset, seg.endUnverified = s.segments[i+1].base, true
		}
		l.markRecoveredSealed(seg)
		segments[i] = seg
	}
	if len(s.producers) > 0 && l.producers.DecodeSnapshot(s.producers) != nil {
		return false
	}
	last := segments[len(segments)-1]
	last.setState(segmentIdle)
	last.timesKnown, last.createdMs, last.baseEpoch = true, l.dir.nowMs(), s.baseEpoch
	last.firstTimestamp, last.maxTimestamp, last.maxTimestampAt = s.firstTimestamp, s.maxTimestamp, s.maxTimestampAt
	l.segments, l.epochs = segments, epoch.NewCache(s.epochs)
	l.epochs.TruncateFromEnd(end + 1)
	l.start.Store(start)
	l.end.Store(end)
	l.durable.Store(end)
	if !known { // the file of recovery points was corrupt
		l.dir.recoveryPoints.Set(l.topic, l.partition, end)
	}
	l.checkpoint.recoveryPoint, l.directory.metadataCtimeNs = end, s.metadataMtimeNs
	l.compaction.gapsBelow = l.dir.compaction.gapsBelow(l, last.baseOffset)
	l.checkpoint.snapshotPath = filepath.Join(l.path, baseName(end)+snapshotSuffix)
	return true
}

// cleanShutdownMarker is the content of .kafka_cleanshutdown. Kafka writes the first two fields.
type cleanShutdownMarker struct {
	Version     int    `json:"version"`
	BrokerEpoch int64  `json:"brokerEpoch"`
	ManifestID  string `json:"millraceStopped,omitempty"` // set in every marker that Millrace writes
}

// writeCleanShutdown writes the manifest and then the clean-shutdown marker.
func (d *Dir) writeCleanShutdown(logs []*Log) error {
	var id [16]byte
	_, _ = rand.Read(id[:]) // never fails
	if err := vfs.WriteAtomic(d.disk, filepath.Join(d.opts.Path, manifestFile), encodeManifest(id, d.manifestEntries(logs))); err != nil {
		d.log.Warn("failed to write the clean-shutdown manifest; the next startup will be slower",
			"dir", d.opts.Path, "err", err)
	}
	// The ID is set even without a manifest, because it distinguishes this marker from Kafka's.
	m := cleanShutdownMarker{BrokerEpoch: -1, ManifestID: hex.EncodeToString(id[:])}
	content, err := json.Marshal(m)
	if err != nil {
		return err
	}
	return vfs.WriteAtomic(d.disk, filepath.Join(d.opts.Path, cleanShutdownFile), content)
}

func (d *Dir) manifestEntries(logs []*Log) (list []*manifestEntry) {
	deleting := d.deleter.PendingDirs()
	for _, l := range logs {
		l.mu.Lock()
		if s := l.manifestEntry(deleting); s != nil {
			list = append(list, s)
		}
		l.mu.Unlock()
	}
	return list
}

// consumeCleanShutdown loads the manifest, durably removes it and the clean-shutdown marker, and reports whether there
// was a marker.
func (d *Dir) consumeCleanShutdown() (clean bool, err error) {
	path, list := filepath.Join(d.opts.Path, cleanShutdownFile), filepath.Join(d.opts.Path, manifestFile)
	content, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	clean = err == nil
	var m cleanShutdownMarker
	_ = json.Unmarshal(content, &m) // an unreadable marker names no manifest
	_, unused := os.Stat(list)
	if m.ManifestID != "" {
		d.loadManifest(m.ManifestID, list)
	}
	if err := d.checkMessageFormats(); err != nil { // while the dir is still as its last user left it
		return clean, err
	}
	if m.ManifestID == "" && (clean || unused == nil) {
		// Kafka has used the dir since Millrace's last shutdown. Or that shutdown was interrupted between its two
		// files, and then the only cost is one more compaction.
		if err := d.compaction.invalidateAfterKafka(d); err != nil {
			return clean, err
		}
	}
	removed := false
	for _, p := range []string{path, list} {
		switch err := d.disk.Remove(p); {
		case err == nil:
			removed = true
		case !errors.Is(err, fs.ErrNotExist):
			return clean, err
		}
	}
	if removed {
		err = vfs.SyncDir(d.disk, d.opts.Path)
		return clean, err
	}
	return clean, nil
}

// loadManifest reads the manifest that the marker names. If that fails, the logs are recovered from their files.
func (d *Dir) loadManifest(id, path string) {
	b, err := os.ReadFile(path)
	if err == nil {
		d.manifest.logs, err = decodeManifest(b, id)
	}
	if err != nil {
		d.log.Warn("cannot use the clean-shutdown manifest; opening the logs from their files", "file", path, "err", err)
	}
}

func encodeManifest(id [16]byte, logs []*manifestEntry) []byte {
	be := binary.BigEndian
	b := be.AppendUint16([]byte(manifestMagic), manifestVersion)
	b = be.AppendUint32(append(b, id[:]...), uint32(len(logs)))
	for _, s := range logs {
		at := len(b)
		b = s.append(append(b, 0, 0, 0, 0))
		be.PutUint32(b[at:], uint32(len(b)-at-4))
	}
	return be.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

func (s *manifestEntry) append(b []byte) []byte {
	put := func(values ...int64) {
		for _, v := range values {
			b = binary.AppendVarint(b, v)
		}
	}
	put(int64(len(s.topic)))
	b = append(b, s.topic...)
	put(int64(s.partition))
	b = append(b, s.topicID[:]...)
	put(s.dirMtimeNs, s.metadataMtimeNs, s.nextOffset, s.firstTimestamp, s.maxTimestamp, s.maxTimestampAt, int64(s.baseEpoch), int64(len(s.epochs)))
	for _, e := range s.epochs {
		put(int64(e.Epoch), e.StartOffset)
	}
	put(int64(len(s.segments)))
	for _, seg := range s.segments {
		put(seg.base, seg.size)
	}
	put(int64(len(s.producers)))
	return append(b, s.producers...)
}

func decodeManifest(b []byte, id string) (map[topicPartition]*manifestEntry, error) {
	be := binary.BigEndian
	if len(b) < manifestHeaderBytes+4 || !strings.HasPrefix(string(b), manifestMagic) {
		return nil, fmt.Errorf("%w: %d bytes", ErrCorrupt, len(b))
	}
	if v := be.Uint16(b[len(manifestMagic):]); v != manifestVersion {
		return nil, fmt.Errorf("unsupported version %d", v)
	}
	if want, got := be.Uint32(b[len(b)-4:]), crc32.Checksum(b[:len(b)-4], castagnoli); want != got {
		return nil, fmt.Errorf("%w: stored CRC %#x, computed %#x", ErrCorrupt, want, got)
	}
	if got := hex.EncodeToString(b[len(manifestMagic)+2:][:16]); got != id {
		return nil, fmt.Errorf("the manifest has ID %s, but the clean-shutdown marker names %s", got, id)
	}
	n := be.Uint32(b[manifestHeaderBytes-4:])
	logs := make(map[topicPartition]*manifestEntry, min(int(n), len(b)/32))
	for b = b[manifestHeaderBytes : len(b)-4]; len(b) > 0; {
		if len(b) < 4 || be.Uint32(b) > uint32(len(b)-4) {
			return nil, fmt.Errorf("%w: entry %d", ErrCorrupt, len(logs))
		}
		size := int(be.Uint32(b))
		s, ok := decodeManifestEntry(b[4 : 4+size])
		if !ok {
			return nil, fmt.Errorf("%w: entry %d", ErrCorrupt, len(logs))
		}
		logs[topicPartition{s.topic, s.partition}] = s
		b = b[4+size:]
	}
	if len(logs) != int(n) {
		return nil, fmt.Errorf("%w: found %d entries, expected %d", ErrCorrupt, len(logs), n)
	}
	return logs, nil
}

// varintReader decodes the output of manifestEntry.append. It sets bad if the input is malformed.
type varintReader struct {
	b   []byte
	bad bool
}

func (r *varintReader) next() int64 {
	v, n := binary.Varint(r.b)
	if n <= 0 {
		r.bad, r.b = true, nil
		return 0
	}
	r.b = r.b[n:]
	return v
}

// count reads the length of a list whose elements take at least size bytes each.
func (r *varintReader) count(size int) int {
	n := r.next()
	if n < 0 || n > int64(len(r.b)/size) {
		r.bad = true
		return 0
	}
	return int(n)
}

func (r *varintReader) take(n int) []byte {
	if n > len(r.b) {
		r.bad = true
		return make([]byte, n)
	}
	out := r.b[:n]
	r.b = r.b[n:]
	return out
}

func decodeManifestEntry(b []byte) (*manifestEntry, bool) {
	r := &varintReader{b: b}
	s := &manifestEntry{}
	s.topic = string(r.take(r.count(1)))
	s.partition = int32(r.next())
	copy(s.topicID[:], r.take(16))
	s.dirMtimeNs, s.metadataMtimeNs, s.nextOffset = r.next(), r.next(), r.next()
	s.firstTimestamp, s.maxTimestamp, s.maxTimestampAt, s.baseEpoch = r.next(), r.next(), r.next(), int32(r.next())
	for range r.count(2) {
		s.epochs = append(s.epochs, epoch.Entry{Epoch: int32(r.next()), StartOffset: r.next()})
	}
	for range r.count(2) {
		s.segments = append(s.segments, manifestSegment{r.next(), r.next()})
	}
	s.producers = r.take(r.count(1))
	ok := !r.bad && len(r.b) == 0 && len(s.segments) > 0
	for i, seg := range s.segments {
		ok = ok && seg.base >= 0 && seg.size >= 0 && (i == 0 || seg.base > s.segments[i-1].base)
	}
	return s, ok && s.nextOffset >= s.segments[len(s.segments)-1].base
}

// ManifestLog is the entry of one log in a clean-shutdown manifest.
type ManifestLog struct {
	Topic      string
	Partition  int32
	TopicID    [16]byte
	NextOffset int64
	Bases      []int64 // base offsets of its segments
	Bytes      int64   // total size of the segments
}

// ReadManifest reads a clean-shutdown manifest and returns its logs, sorted by topic and partition. The error for a
// corrupt file wraps ErrCorrupt.
func ReadManifest(path string) ([]ManifestLog, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	id := ""
	if len(b) >= manifestHeaderBytes {
		id = hex.EncodeToString(b[len(manifestMagic)+2:][:16])
	}
	logs, err := decodeManifest(b, id)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	list := make([]ManifestLog, 0, len(logs))
	for _, s := range logs {
		l := ManifestLog{Topic: s.topic, Partition: s.partition, TopicID: s.topicID, NextOffset: s.nextOffset}
		for _, seg := range s.segments {
			l.Bases = append(l.Bases, seg.base)
			l.Bytes += seg.size
		}
		list = append(list, l)
	}
	slices.SortFunc(list, func(a, b ManifestLog) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return list, nil
}
