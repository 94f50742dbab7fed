package txn

import (
	"reflect"
	"testing"
)

func FuzzRecordKeepsItsState(f *testing.F) {
	rotating := inState(prepareCommit, fencingEpoch, lastUsableEpoch)
	rotating.nextID, rotating.version, rotating.partitions = 9, 2, partitionSet{{Topic: "a", Partition: 0}, {Topic: "a", Partition: 3}, {Topic: "b", Partition: 1}}
	for _, m := range []metadata{absent, inState(empty, 0, -1), inState(ongoing, 5, 4), rotating} {
		r := encodeRecord("id", &m, 2)
		if id, got, err := decodeRecord(r.Key, r.Value); err != nil || id != "id" || !reflect.DeepEqual(got, m) {
			f.Errorf("wrote %+v, read %q %+v %v", m, id, got, err)
		}
		f.Add(r.Key, r.Value)
	}
	f.Fuzz(func(t *testing.T, key, value []byte) {
		id, m, err := decodeRecord(key, value)
		if err != nil || m.state == dead || m.lastEpoch < -1 {
			return
		}
		r := encodeRecord(id, &m, 2)
		if _, again, err := decodeRecord(r.Key, r.Value); err != nil || !reflect.DeepEqual(again, m) {
			t.Errorf("wrote %+v, read %+v %v", m, again, err)
		}
	})
}
