package segment

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"millrace/segment/scan"
	"millrace/segment/vfs"
)

// ErrOldMessageFormat is wrapped by the error of OpenDir and OpenLog for a log with messages in format v0 or v1. Such
// messages are valid for Apache Kafka, so they must not be truncated or marked as corrupt. The broker refuses to start.
var ErrOldMessageFormat = errors.New("only format v2 (Kafka 0.11 and later) is supported")

// checkMessageFormats returns an error if any log of the log dir has messages in an old format. Only Kafka writes such
// messages, so the check is skipped if Millrace was the last to use the log dir.
//
// A journal counts as a sign of Millrace. OpenDir therefore creates the journal only after the check, so that the next start
// repeats a check that was interrupted.
func (d *Dir) checkMessageFormats() error {
	// After a crash Millrace leaves a journal, and after a clean shutdown a manifest (.millrace_stopped).
	_, err := os.Lstat(filepath.Join(d.opts.Path, journalDir))
	hasJournal := err == nil
	if hasJournal || d.manifest.loaded() {
		return nil
	}
	entries, err := os.ReadDir(d.opts.Path)
	if err != nil {
		return err
	}
	// Collect the errors here instead of having Parallel join them, so as to report only the first and their number.
	errs := make([]error, len(entries))
	_ = vfs.Parallel(len(entries), func(i int) error {
		if NamesPartition(entries[i].Name()) {
			errs[i] = d.checkPartitionFormat(filepath.Join(d.opts.Path, entries[i].Name()))
		}
		return nil
	})
	errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
	if len(errs) > 1 {
		return fmt.Errorf("%w (%d partitions are affected)", errs[0], len(errs))
	}
	return errors.Join(errs...)
}

// checkPartitionFormat looks at the first message of each segment in a partition directory, and changes nothing. The first
// message is enough: if the format of a topic was upgraded, the old messages come before the new ones. Files that cannot
// be read are left for recovery and readers to report.
func (d *Dir) checkPartitionFormat(dir string) error {
	bases, _ := listOffsets(dir, logSuffix)
	for _, base := range bases {
		if err := d.checkFirstMessage(filepath.Join(dir, baseName(base)+logSuffix)); errors.Is(err, ErrOldMessageFormat) {
			return err
		}
	}
	return nil
}

// checkFirstMessage returns an error if the segment file at path cannot be opened, or begins with a message in an old format.
func (d *Dir) checkFirstMessage(path string) error {
	s, err := d.scanPath(path)
	if err != nil {
		return err
	}
	defer s.Close()
	return refuseOldMessage(s, path, 0)
}

// refuseOldMessage returns an error if a message in an old format begins at pos of the segment file at path.
func refuseOldMessage(s *scan.Scanner, path string, pos int64) error {
	magic, found, _ := s.OldMessageAt(pos) // a read error is no evidence of an old format
	if !found {
		return nil
	}
	return fmt.Errorf("partition %s has message format v%d in %s at position %d, but %w; "+
		"start Apache Kafka on this log dir, remove the old messages (copy the topic to a new one and delete it, or use "+
		"`millrace topic trim` and wait until their segments are deleted), then start Millrace again",
		filepath.Base(filepath.Dir(path)), magic, path, pos, ErrOldMessageFormat)
}
