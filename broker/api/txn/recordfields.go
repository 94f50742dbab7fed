package txn

import "maps"

// RecordFields returns the main fields of a record of __transaction_state, for display. The value's are nil for a tombstone.
func RecordFields(key, value []byte) (keyFields, valueFields map[string]any, err error) {
	id, m, err := decodeRecord(key, value)
	if err != nil {
		return nil, nil, err
	}
	keyFields = map[string]any{"transactional_id": id}
	if value == nil {
		return keyFields, nil, nil
	}
	return keyFields, map[string]any{
		"producer_id": m.producerID, "producer_epoch": m.epoch, "state": m.state.String(), "timeout_ms": m.timeoutMs,
		"start_timestamp": m.startMs, "update_timestamp": m.updatedMs, "partitions": maps.Collect(m.partitions.byTopic),
	}, nil
}
