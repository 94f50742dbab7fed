package segment

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// The offsets in endsFile are flushed only once a second, so after a power loss they may not reveal a lost journal file. So
// endsFile also lists the journal's files with their sizes. A file is listed durably before it is used, and is taken
// off the list durably before it is removed.

// journalKeyPrefix and the name of a journal file stand in place of a topic, whose name cannot contain a slash.
const journalKeyPrefix = journalDir + "/"

func isJournalKey(topic string) bool { return strings.HasPrefix(topic, journalKeyPrefix) }

// listJournalFile durably adds a new journal file to the list in endsFile.
func (d *Dir) listJournalFile(path string, size int64) error {
	key := journalKeyPrefix + filepath.Base(path)
	d.ends.Set(key, 0, size)
	err := d.saveOffsets(false)
	if err != nil {
		d.ends.Remove(key, 0)
	}
	return err
}

// removeJournalFile takes a journal file off the list, and then deletes it. After a failure the file stays until the journal is discarded.
func (d *Dir) removeJournalFile(path string) {
	switch err := d.ends.Forget(journalKeyPrefix+filepath.Base(path), 0); {
	case err != nil:
	case d.deleter == nil: // the log dir is being opened
		_ = d.disk.Remove(path)
	default:
		d.deleter.Schedule(0, path)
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
