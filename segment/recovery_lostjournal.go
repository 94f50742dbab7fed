package segment

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// This file detects the loss of a whole journal file, which may have held acknowledged records.
//
// endsFile (.millrace_ends, Dir.ends) stores how far each log is on disk. Those offsets are flushed only once a second,
// so after a power loss they may be too old to reveal the loss. endsFile therefore also lists the journal's files with
// their sizes. A file is listed durably before it is used, and is taken off the list durably before it is removed.

// endsFile maps a topic and a partition to an offset. The entry of a journal file has journalKeyPrefix and the file's
// name as its topic, 0 as its partition, and the file's size as its offset. No real topic has a slash in its name.
const journalKeyPrefix = journalDir + "/"

func isJournalKey(topic string) bool { return strings.HasPrefix(topic, journalKeyPrefix) }

// listJournalFile durably adds a new journal file to the list in endsFile.
func (d *Dir) listJournalFile(path string, size int64) error {
	key := journalKeyPrefix + filepath.Base(path)
	d.ends.Set(key, 0, size)
	err := d.saveOffsets(false /* withHighWatermarks */) // writes endsFile, among others
	if err != nil {
		d.ends.Remove(key, 0)
	}
	return err
}

// removeJournalFile durably takes a journal file off the list, and then deletes it.
func (d *Dir) removeJournalFile(path string) {
	switch err := d.ends.Forget(journalKeyPrefix+filepath.Base(path), 0); {
	case err != nil:
		// The list on disk may still name the file, so deleting it would look like a loss. The file stays until the whole
		// journal is discarded.
	case d.deleter == nil: // the log dir is being opened
		_ = d.disk.Remove(path)
	default:
		d.deleter.Schedule(0, path) // in the background, without a delay
	}
}

// unlistJournal durably takes all journal files off the list. It must be called before the journal is removed.
func (d *Dir) unlistJournal() error {
	for _, key := range d.ends.Keys() {
		if isJournalKey(key.Topic) {
			d.ends.Remove(key.Topic, 0)
		}
	}
	return d.ends.File.Write()
}

// lostJournalFiles returns the listed files that are missing or too short.
func (d *Dir) lostJournalFiles() (lost []string) {
	for _, key := range d.ends.Keys() {
		if !isJournalKey(key.Topic) {
			continue
		}
		size, _ := d.ends.Get(key.Topic, 0)
		info, err := os.Stat(filepath.Join(d.opts.Path, key.Topic))
		tooShort := err == nil && info.Size() < size
		if errors.Is(err, fs.ErrNotExist) || tooShort {
			lost = append(lost, key.Topic)
		}
	}
	return lost
}
