package sharestate

import "encoding/base64"

var stateNames = map[DeliveryState]string{
	Available: "available", Acknowledged: "acknowledged", Archiving: "archiving", Archived: "archived", ArchivingExpired: "archiving_expired",
}

// RecordFields returns the main fields of a record of __share_group_state, for display. The value's are nil for a tombstone. With an
// error, the key's may still be known.
func RecordFields(key, value []byte) (keyFields, valueFields map[string]any, err error) {
	recordType, k, err := decodeKey(key)
	if err != nil {
		return nil, nil, err
	}
	keyFields = map[string]any{"type": "update", "group": k.Group, "topic_id": base64.RawURLEncoding.EncodeToString(k.TopicID[:]), "partition": k.Partition}
	if recordType == snapshotType {
		keyFields["type"] = "snapshot"
	}
	if value == nil {
		return keyFields, nil, nil
	}
	v, err := decodeValue(recordType, value)
	if err != nil {
		return keyFields, nil, err
	}
	valueFields = v.fields()
	valueFields["snapshot_epoch"], valueFields["leader_epoch"] = v.snapshotEpoch, v.LeaderEpoch
	if recordType == snapshotType {
		valueFields["state_epoch"], valueFields["write_timestamp"] = v.StateEpoch, v.wroteMs
	}
	return keyFields, valueFields, nil
}

func (s *State) fields() map[string]any {
	batches := []map[string]any{}
	for _, b := range s.Batches {
		batches = append(batches, map[string]any{
			"first_offset": b.FirstOffset, "last_offset": b.LastOffset, "state": stateNames[b.State], "deliveries": b.DeliveryCount,
		})
	}
	fields := map[string]any{"start_offset": s.StartOffset, "batches": batches}
	var levels []map[string]any
	for i := range s.Levels {
		levels = append(levels, s.Levels[i].fields())
	}
	if levels != nil {
		fields["priorities"] = levels
	}
	return fields
}
