package inspect

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"millrace/segment/dirmeta"
	"millrace/segment/journal"
	"millrace/segment/vfs"
)

// Verify checks a file, a partition directory or a whole log dir. Problems go to the report. The error is for files
// that could not be checked at all.
func Verify(path string, r *Report) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if !info.IsDir() {
		return verifyFile(path, r)
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return err
	}
	isPartition := slices.ContainsFunc(entries, func(e os.DirEntry) bool { return kindOf(e.Name()) == logFile })
	if isPartition {
		_, err := verifyPartition(path, entries, r)
		return err
	}
	return verifyLogDir(path, entries, r)
}

// verifyLogDir checks the files of a log dir and each partition in it. It continues after errors and returns the first.
func verifyLogDir(path string, entries []os.DirEntry, r *Report) (first error) {
	ends := map[string]int64{}
	for _, e := range entries {
		child := filepath.Join(path, e.Name())
		if !vfs.IsDir(path, e) {
			if kindOf(child) != unknownFile {
				first = cmp.Or(first, verifyFile(child, r))
			}
			continue
		}
		if e.Name() == ".journal" {
			// Scan reads all files together, as startup does. A missing commit group may be detectable only across files.
			checkJournal(child, journal.Scan, r)
			continue
		}
		if _, _, ok := dirmeta.ParsePartition(e.Name()); !ok {
			continue // lost+found, an orphan, or a partition being deleted
		}
		files, err := os.ReadDir(child)
		if err != nil {
			first = cmp.Or(first, err)
			continue
		}
		end, err := verifyPartition(child, files, r)
		first = cmp.Or(first, err)
		ends[e.Name()] = end
	}
	// Without a clean shutdown, the checkpoint may still list partitions that had just been deleted.
	if _, err := os.Stat(filepath.Join(path, ".kafka_cleanshutdown")); err == nil {
		verifyEnds(path, ends, r)
	}
	return first
}

// verifyPartition checks a partition's segments, their continuity, and their indexes. It keeps the batches of only one
// segment in memory, because a partition can have billions. end is the log end offset, or math.MaxInt64 if some batches
// could not be read. It continues after errors and returns the first.
func verifyPartition(path string, entries []os.DirEntry, r *Report) (end int64, first error) {
	epochs := epochCheck{}
	beside := map[string][]string{} // files by segment
	for _, e := range entries {
		child, segment := filepath.Join(path, e.Name()), strings.SplitN(e.Name(), ".", 2)[0]
		switch {
		case strings.HasSuffix(e.Name(), ".deleted"):
		case kindOf(child) == epochFile:
			epochs = verifyEpochs(child, r)
		default:
			beside[segment] = append(beside[segment], child)
		}
	}
	legal := gapsOf(path).below
	var before *segmentLog
	txns := txnCheck{open: map[int64]int64{}}
	for _, segment := range slices.Sorted(maps.Keys(beside)) { // names sort by base offset
		var log *segmentLog
		if name := filepath.Join(path, segment+".log"); slices.Contains(beside[segment], name) {
			var err error
			log, err = verifyLog(name, r)
			first = cmp.Or(first, err)
			if err != nil {
				before, end = nil, math.MaxInt64
				clear(txns.open)
				continue
			}
			if before != nil {
				verifyFollows(before, log, legal, r)
			}
			epochs.check(log, r)
			txns.check(log, r)
			end = log.next()
			if !log.whole {
				end = math.MaxInt64
			}
		}
		for _, child := range beside[segment] {
			first = cmp.Or(first, verifyAuxiliary(child, log, r))
		}
		if log != nil {
			log.forget()
			before = log
		}
	}
	return end, first
}

// verifyAuxiliary checks a partition's file other than a .log file.
func verifyAuxiliary(path string, log *segmentLog, r *Report) error {
	switch f := formats[kindOf(path)]; {
	case f.verifyIndex != nil && log == nil:
		r.problem(path, -1, "the segment's .log file is missing")
	case f.verifyIndex != nil:
		return f.verifyIndex(path, log, r)
	case f.auxiliary:
		return f.verify(path, r)
	}
	return nil
}

// verifyEnds checks that each partition of a log dir reaches its recovery point, up to which it was flushed to disk.
func verifyEnds(dir string, ends map[string]int64, r *Report) {
	lines, _ := readCheckpoint(filepath.Join(dir, "recovery-point-offset-checkpoint"), 3) // verifyCheckpoint has reported an error
	for _, l := range lines {
		if l[0][0] == '#' || strings.HasSuffix(l[0], "-future") { // the checksum line, or a future replica
			continue
		}
		partition := l[0] + "-" + l[1]
		// Records below the log start offset may have been deleted.
		start, _ := checkpointed(filepath.Join(dir, "log-start-offset-checkpoint"), partition)
		point, err := strconv.ParseInt(l[2], 10, 64)
		if end := max(ends[partition], start); err == nil && end < point {
			r.problem(filepath.Join(dir, partition), -1, "the log ends at offset %d, before its recovery point %d", end, point)
		}
	}
}

// verifyFollows checks that a segment begins where the previous one ends. A gap is allowed if the segment's base offset
// is at most legal.
func verifyFollows(before, after *segmentLog, legal int64, r *Report) {
	base, ok := baseOffset(after.path)
	if !ok {
		r.problem(after.path, -1, "the file name has no base offset")
		return
	}
	next, ok := before.next(), before.whole
	if ok && next != base && (next > base || base > legal) {
		r.problem(after.path, -1, "the segment begins at offset %d, but the previous one ends at %d", base, next)
	}
}

// verifyFile checks one file. An index is checked against its segment's .log file, if that exists.
func verifyFile(path string, r *Report) error {
	k := kindOf(path)
	switch k {
	case unknownFile:
		return fmt.Errorf("%s: unrecognized file name", path)
	case logFile:
		_, err := verifyLog(path, r)
		return err
	case epochFile:
		verifyEpochs(path, r)
	case txnIndexFile:
		verifyTxnChecksum(path, r)
	case txnChecksumFile:
		r.Files++
		verifyTxnChecksum(sibling(path, ".txnindex"), r)
	}
	switch f := formats[k]; {
	case f.verifyIndex != nil:
		log, _ := verifyLog(sibling(path, ".log"), &Report{}) // nil after an error
		return f.verifyIndex(path, log, r)
	case f.verify != nil:
		return f.verify(path, r)
	}
	return nil
}
