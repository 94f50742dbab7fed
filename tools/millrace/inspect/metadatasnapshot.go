package inspect

import (
	"bytes"
	"errors"
	"io"

	"millrace/segment/batch"
)

// snapshotFooterKey is the key of the control record that ends a metadata snapshot.
var snapshotFooterKey = []byte{0, 0, 0, 4}

// verifyMetadataSnapshot checks that a snapshot of the metadata log consists of valid batches with offsets from 0, and
// ends with a footer.
func verifyMetadataSnapshot(path string, r *Report) error {
	lr, err := openLog(path)
	if err != nil {
		return err
	}
	defer lr.close()
	r.Files++
	var next int64
	for complete := false; ; {
		b, pos, err := lr.next()
		var bad *badBatch
		switch {
		case err == io.EOF && !complete:
			r.problem(path, pos, "the snapshot is incomplete: it has no footer")
			return nil
		case err == io.EOF:
			return nil
		case errors.As(err, &bad):
			r.problem(path, bad.pos, "%s; the rest of the file was not checked", bad.what)
			return nil
		case err != nil:
			return err
		}
		if b.BaseOffset() != next {
			r.problem(path, pos, "base offset is %d, expected %d", b.BaseOffset(), next)
		}
		verifyBatch(path, pos, b, r)
		next, complete = b.NextOffset(), isSnapshotFooter(b)
	}
}

func isSnapshotFooter(b batch.Batch) (found bool) {
	return b.IsControl() && batch.ForEach(b, maxRecordsBytes, func(r *batch.Record) error {
		found = bytes.Equal(r.Key, snapshotFooterKey)
		return nil
	}) == nil && found
}
