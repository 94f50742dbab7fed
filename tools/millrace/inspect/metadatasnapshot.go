package inspect

import (
	"bytes"

	"millrace/segment/batch"
)

// snapshotFooterKey is the key of the control record that ends a metadata snapshot.
var snapshotFooterKey = []byte{0, 0, 0, 4}

// verifyMetadataSnapshot checks that a snapshot of the metadata log consists of valid batches with offsets from 0, and
// ends with a footer.
func verifyMetadataSnapshot(path string, r *Report) error {
	next, complete := int64(0), false
	end, readable, err := verifyBatches(path, r, func(b batch.Batch, pos int64) {
		if b.BaseOffset() != next {
			r.problem(path, pos, "base offset is %d, expected %d", b.BaseOffset(), next)
		}
		next, complete = b.NextOffset(), isSnapshotFooter(b)
	})
	if readable && !complete {
		r.problem(path, end, "the snapshot is incomplete: it has no footer")
	}
	return err
}

func isSnapshotFooter(b batch.Batch) (found bool) {
	return b.IsControl() && batch.ForEach(b, maxRecordsBytes, func(r *batch.Record) error {
		found = bytes.Equal(r.Key, snapshotFooterKey)
		return nil
	}) == nil && found
}
