package inspect

import (
	"io"
	"path/filepath"
	"strconv"
	"strings"
)

// kind is the type of a file: its name, or a pattern for the name.
type kind string

const (
	unknownFile          kind = "" // includes .lock, markers, and leftovers that the next start removes
	logFile              kind = "*.log"
	txnIndexFile         kind = "*.txnindex"
	txnChecksumFile      kind = "*.txnsum"
	metadataSnapshotFile kind = "*.checkpoint"
	epochFile            kind = "leader-epoch-checkpoint"
	checkpointFile       kind = "*-checkpoint"
	journalFile          kind = ".journal/*"
)

// format says how the files of one kind are printed and checked. Each function may be nil.
type format struct {
	batches bool // dumpLog prints it
	dump    func(w io.Writer, path string) error
	verify  func(path string, r *Report) error
	// verifyIndex checks the file against its segment's log, which may be nil.
	verifyIndex func(path string, log *segmentLog, r *Report) error
	// auxiliary makes verifyPartition call verify. It checks a partition's other files together with the segments, or not at all.
	auxiliary bool
}

var formats = map[kind]format{
	logFile:                {batches: true}, // verifyLog also returns the batches
	metadataSnapshotFile:   {batches: true, verify: verifyMetadataSnapshot, auxiliary: true},
	"*.index":              {dump: dumpOffsetIndex, verifyIndex: verifyOffsetIndex},
	"*.timeindex":          {dump: dumpTimeIndex, verifyIndex: verifyTimeIndex},
	txnIndexFile:           {dump: dumpTxnIndex, verifyIndex: verifyTxnIndex},
	txnChecksumFile:        {dump: dumpText},
	"*.snapshot":           {dump: dumpSnapshot, verify: verifySnapshot, auxiliary: true},
	"partition.metadata":   {dump: dumpPartitionMetadata, verify: verifyPartitionMetadata, auxiliary: true},
	epochFile:              {dump: dumpEpochs}, // verifyEpochs also returns the epochs
	"delay.checkpoint":     {verify: verifyDelayIndex, auxiliary: true},
	"*.run":                {verify: verifyDelayIndex},
	"*.lookup":             {verify: verifyLookupFile, auxiliary: true},
	checkpointFile:         {dump: dumpCheckpoint, verify: verifyCheckpoint},
	".millrace_replayed":   {dump: dumpCheckpoint, verify: verifyCheckpoint},
	".millrace_damaged":    {dump: dumpCheckpoint, verify: verifyCheckpoint},
	".millrace_stopped":    {dump: dumpManifest, verify: verifyManifest},
	"meta.properties":      {dump: dumpProperties, verify: verifyProperties},
	".kafka_cleanshutdown": {dump: dumpText},
	journalFile:            {dump: dumpJournal, verify: verifyJournal},
}

func kindOf(path string) kind {
	if filepath.Base(filepath.Dir(path)) == ".journal" {
		return journalFile
	}
	name := strings.TrimSuffix(filepath.Base(path), ".deleted")
	for _, k := range []kind{kind(name), kind("*" + filepath.Ext(name))} {
		if _, known := formats[k]; known {
			return k
		}
	}
	if strings.HasSuffix(name, "-checkpoint") {
		return checkpointFile
	}
	return unknownFile
}

// baseOffset returns the offset in the name of a segment file, and false if the name has none.
func baseOffset(path string) (int64, bool) {
	name, _, _ := strings.Cut(filepath.Base(path), ".")
	if len(name) != 20 {
		return 0, false
	}
	n, err := strconv.ParseInt(name, 10, 64)
	return n, err == nil && n >= 0
}

// sibling returns the path of the same segment's file with another suffix.
func sibling(path, suffix string) string {
	name, _, _ := strings.Cut(filepath.Base(path), ".")
	return filepath.Join(filepath.Dir(path), name+suffix)
}
