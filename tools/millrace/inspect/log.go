package inspect

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"millrace/broker/meta"
	"millrace/segment/batch"
	"millrace/segment/dirmeta"
	"millrace/tools/client/display"
)

// maxRecordsBytes bounds the decompressed size of one batch.
const maxRecordsBytes = math.MaxInt32 - 8

// dumpLog prints each batch, and each record if records is set, in the format of kafka-dump-log.
func dumpLog(w io.Writer, path string, records bool) error {
	r, err := openLog(path)
	if err != nil {
		return err
	}
	defer r.close()
	if base, ok := baseOffset(path); ok && kindOf(path) == logFile {
		display.Fprintf(w, "Log starting offset: %d\n", base)
	}
	topic, _, _ := dirmeta.ParsePartition(filepath.Base(absDir(path)))
	if kindOf(path) == metadataSnapshotFile {
		topic = meta.ClusterMetadata
	}
	for {
		b, pos, err := r.next()
		if err == io.EOF {
			if pos < r.size {
				display.Fprintf(w, "end at position: %d, %d bytes of zeros follow\n", pos, r.size-pos)
			}
			return nil
		}
		if bad, ok := errors.AsType[*badBatch](err); ok {
			return fmt.Errorf("%s: %w", path, bad)
		}
		if err != nil {
			return err
		}
		dumpBatch(w, b, pos)
		if !records {
			continue
		}
		if err := dumpRecords(w, topic, b); err != nil {
			display.Fprintf(w, "| failed to read the records: %v\n", err)
		}
	}
}

func absDir(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		path = abs
	}
	return filepath.Dir(path)
}

func dumpBatch(w io.Writer, b batch.Batch, pos int64) {
	lastSequence := batch.NoSequence
	if b.BaseSequence() >= 0 {
		lastSequence = b.LastSequence()
	}
	horizon := "OptionalLong.empty"
	if b.HasDeleteHorizon() {
		horizon = fmt.Sprintf("OptionalLong[%d]", b.BaseTimestamp())
	}
	display.Fprintf(w, "baseOffset: %d lastOffset: %d count: %d baseSequence: %d lastSequence: %d producerId: %d producerEpoch: %d "+
		"partitionLeaderEpoch: %d isTransactional: %t isControl: %t deleteHorizonMs: %s position: %d %s: %d size: %d magic: %d "+
		"compresscodec: %s crc: %d isvalid: %t\n",
		b.BaseOffset(), b.LastOffset(), b.Count(), b.BaseSequence(), lastSequence, b.ProducerID(), b.ProducerEpoch(),
		b.LeaderEpoch(), b.IsTransactional(), b.IsControl(), horizon, pos, timestampType(b), b.MaxTimestamp(), b.Size(), b.Magic(),
		b.Codec(), b.CRC(), b.ValidCRC())
}

func timestampType(b batch.Batch) string {
	if b.IsLogAppendTime() {
		return "LogAppendTime"
	}
	return "CreateTime"
}

func dumpRecords(w io.Writer, topic string, b batch.Batch) error {
	decode := decoderOf(topic)
	return batch.ForEach(b, maxRecordsBytes, func(r *batch.Record) error {
		timestamp := b.TimestampOf(r)
		sequence := batch.NoSequence
		if b.BaseSequence() >= 0 {
			sequence = batch.IncrementSequence(b.BaseSequence(), r.OffsetDelta)
		}
		headers, err := r.Headers(nil)
		if err != nil {
			return err
		}
		keys := make([]string, len(headers))
		for i, h := range headers {
			keys[i] = h.Key
		}
		display.Fprintf(w, "| offset: %d %s: %d keySize: %d valueSize: %d sequence: %d headerKeys: [%s]",
			b.BaseOffset()+int64(r.OffsetDelta), timestampType(b), timestamp, size(r.Key), size(r.Value), sequence, strings.Join(keys, ","))
		switch {
		case b.IsResetMarker():
			display.Fprintf(w, " %s resetsProducers: true\n", controlRecord(r.Key, r.Value))
		case b.IsControl():
			display.Fprintf(w, " %s\n", controlRecord(r.Key, r.Value))
		default:
			display.Fprintf(w, " %s\n", decode(r.Key, r.Value))
		}
		return nil
	})
}

func size(b []byte) int {
	if b == nil {
		return -1
	}
	return len(b)
}

// text quotes b, so that a record cannot send control characters to a terminal.
func text(b []byte) string {
	if b == nil {
		return "null"
	}
	return strconv.Quote(string(b))
}

// extent summarizes one batch, for checking the indexes against it.
type extent struct {
	pos          int64
	base, last   int64
	maxTimestamp int64
	epoch        int32
	emptied      bool // compaction has removed all of its records
}

// segmentLog is the result of verifying a .log file.
type segmentLog struct {
	path    string
	batches []extent
	txns    []txnBatch // the transactional batches that have records
	end     int64      // position after the last good batch
	whole   bool       // every batch was readable, and the journal cannot hold more
}

// next returns the offset after the segment's last batch.
func (s *segmentLog) next() int64 {
	if n := len(s.batches); n > 0 {
		return s.batches[n-1].last + 1
	}
	base, _ := baseOffset(s.path)
	return base
}

// forget drops all batches but the last, which next needs.
func (s *segmentLog) forget() {
	if n := len(s.batches); n > 0 {
		s.batches = []extent{s.batches[n-1]}
	}
	s.txns = nil
}

// mayContinueInJournal reports whether a log whose file ends at offset next may have more records in the journal. That
// is the case if its log dir was not shut down cleanly and the recovery point is not beyond next.
func mayContinueInJournal(path string, next int64) bool {
	abs, err := filepath.Abs(path)
	if err != nil {
		return false
	}
	dir, partition := filepath.Split(filepath.Dir(abs))
	if _, err := os.Stat(filepath.Join(dir, ".kafka_cleanshutdown")); err == nil {
		return false
	}
	if _, err := os.Stat(filepath.Join(dir, "meta.properties")); err != nil {
		return false // a partition directory outside a log dir
	}
	point, _ := checkpointed(filepath.Join(dir, "recovery-point-offset-checkpoint"), partition)
	return next >= point
}

// verifyLog checks the framing, CRC and records of each batch, and that offsets increase without gaps unless the log
// was compacted.
func verifyLog(path string, r *Report) (*segmentLog, error) {
	s := &segmentLog{path: path}
	next, named := baseOffset(path)
	compacted := gapsOf(filepath.Dir(path)).inside
	end, readable, err := verifyBatches(path, r, func(b batch.Batch, pos int64) {
		if named || len(s.batches) > 0 {
			if b.BaseOffset() < next || b.BaseOffset() > next && !compacted {
				r.problem(path, pos, "base offset is %d, expected %d", b.BaseOffset(), next)
			}
		}
		next = b.NextOffset()
		s.batches = append(s.batches, extent{pos, b.BaseOffset(), b.LastOffset(), b.MaxTimestamp(), b.LeaderEpoch(), b.Count() == 0})
		if b.IsTransactional() && b.Count() > 0 && b.ValidCRC() {
			m, isMarker := b.Marker()
			s.txns = append(s.txns, txnBatch{b.BaseOffset(), b.ProducerID(), isMarker, m.Commit})
		}
		r.Batches++
		r.Records += int64(b.Count())
		r.Bytes += int64(b.Size())
	})
	if err != nil {
		return nil, err
	}
	s.end, s.whole = end, readable && !mayContinueInJournal(path, s.next())
	return s, nil
}

// verifyBatches calls visit with each batch of a file, and then checks that batch. It returns the position after the last batch, and
// whether only zeros follow.
func verifyBatches(path string, r *Report, visit func(b batch.Batch, pos int64)) (end int64, readable bool, err error) {
	lr, err := openLog(path)
	if err != nil {
		return 0, false, err
	}
	defer lr.close()
	r.Files++
	for {
		b, pos, err := lr.next()
		switch bad, isBad := errors.AsType[*badBatch](err); {
		case err == io.EOF:
			return pos, true, nil
		case isBad:
			r.problem(path, bad.pos, "%s; the rest of the file was not checked", bad.what)
			return pos, false, nil
		case err != nil:
			return pos, false, err
		}
		visit(b, pos)
		verifyBatch(path, pos, b, r)
	}
}

func verifyBatch(path string, pos int64, b batch.Batch, r *Report) {
	if !b.ValidCRC() {
		r.problem(path, pos, "batch at offset %d: stored CRC %08x does not match computed CRC %08x", b.BaseOffset(), b.CRC(), b.ComputeCRC())
		return // the records cannot be trusted
	}
	if b.LastOffsetDelta() < 0 || b.Count() < 0 {
		r.problem(path, pos, "batch at offset %d: invalid record count %d or last offset delta %d", b.BaseOffset(), b.Count(), b.LastOffsetDelta())
		return
	}
	n, last := int32(0), int32(-1)
	err := batch.ForEach(b, maxRecordsBytes, func(rec *batch.Record) error {
		if rec.OffsetDelta <= last || rec.OffsetDelta > b.LastOffsetDelta() {
			return fmt.Errorf("record %d has offset delta %d after %d, and the batch ends at %d", n, rec.OffsetDelta, last, b.LastOffsetDelta())
		}
		n, last = n+1, rec.OffsetDelta
		return nil
	})
	switch {
	case err != nil:
		r.problem(path, pos, "batch at offset %d: %v", b.BaseOffset(), err)
	case n != b.Count():
		r.problem(path, pos, "batch at offset %d: %d records, but the header says %d", b.BaseOffset(), n, b.Count())
	}
}
