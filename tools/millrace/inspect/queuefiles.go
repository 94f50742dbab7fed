package inspect

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"millrace/broker/feature/queue/delay/due"
	"millrace/broker/feature/queue/lookup/keyindex"
	"millrace/segment/dirmeta"
	"millrace/segment/vfs"
)

// verifyDelayIndex checks delay.checkpoint, and the run files that it names.
func verifyDelayIndex(path string, r *Report) error {
	r.Files++
	dir := filepath.Dir(path)
	id, err := dirmeta.ReadTopicID(dir)
	if err != nil {
		r.problem(path, -1, "not checked, because the topic ID is unknown: %v", err)
		return nil
	}
	err = due.Verify(vfs.DirAt(nil, dir), id)
	if errors.Is(err, due.ErrCorrupt) {
		r.problem(path, -1, "%v; the broker rebuilds it", err)
		return nil
	}
	if errors.Is(err, fs.ErrNotExist) { // a run file without a checkpoint is left from a crash
		return nil
	}
	return err
}

// verifyLookupFile checks the checksums of a file of the key index.
func verifyLookupFile(path string, r *Report) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	r.Files++
	if err := keyindex.Verify(f); err != nil {
		r.problem(path, -1, "%v; the broker rebuilds it", err)
	}
	return nil
}
