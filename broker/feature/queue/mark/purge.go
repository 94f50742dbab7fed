package mark

import "millrace/segment/batch"

// purged is the value of KindHeader in the mark of a purge.
const purged = "purged"

// Purge returns the batch that marks a purge: every record before it is dropped, and every wait in them has ended. Read does
// not report this mark, because it is about no single message.
func Purge(nowMs int64) (batch.Batch, error) {
	builder := batch.NewBuilder()
	builder.ProducerID = batch.BrokerProducerID
	builder.AddRecord(nowMs, &batch.Record{RawHeaders: batch.AppendHeader(nil, KindHeader, []byte(purged)), HeaderCount: 1})
	b, err := builder.Build(nil)
	if err == nil {
		b.SetHidden(nowMs)
	}
	return b, err
}

// IsPurge reports whether b is a result of Purge. Other marks have more than one header.
func IsPurge(b batch.Batch) (found bool) {
	if b.ProducerID() != batch.BrokerProducerID || !b.HasHidden() || b.Count() != 1 || b.Codec() != batch.None {
		return false
	}
	err := batch.ForEach(b, 0, func(r *batch.Record) error {
		for key, value := range r.AllHeaders() {
			found = r.HeaderCount == 1 && string(key) == KindHeader && string(value) == purged
			break
		}
		return nil
	})
	return found && err == nil
}
