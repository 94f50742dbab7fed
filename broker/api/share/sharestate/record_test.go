package sharestate

import (
	"encoding/hex"
	"reflect"
	"testing"

	"millrace/net/fair"
)

// kafkaRecords were serialized by the classes of Kafka 4.4.
var kafkaRecords = []struct {
	recordType int16
	key, data  string
	value      value
}{
	{snapshotType, "00000001670200000000000000000000000000000000000000",
		"000000000001000000020000000300000000000000040000000000000005000000000000000602000000000000000700000000000000080200090001000400000002",
		value{State{2, 3, 4, 2, []Batch{{7, 8, Acknowledged, 9}}, nil, nil, false}, fair.Node, 1, 5, 6}},
	{updateType, "00010001670200000000000000000000000000000000000000",
		"00000000000100000003000000000000000402000000000000000700000000000000080200090001000400000002",
		value{State{0, 3, 4, 2, []Batch{{7, 8, Acknowledged, 9}}, nil, nil, false}, fair.Node, 1, 0, 0}},
}

func TestRecordsAreKafkas(t *testing.T) {
	for _, x := range kafkaRecords {
		r := encodeRecord(x.recordType, key, &x.value)
		if hex.EncodeToString(r.Key) != x.key || hex.EncodeToString(r.Value) != x.data {
			t.Errorf("type %d: encoded as %x, %x", x.recordType, r.Key, r.Value)
		}
		recordType, k, keyErr := decodeKey(r.Key)
		v, valueErr := decodeValue(recordType, r.Value)
		v.DeliveryCompleteCount = v.completeCount()
		if keyErr != nil || valueErr != nil || k != key || !reflect.DeepEqual(v, x.value) {
			t.Errorf("type %d: decoded as %v, %+v: %v, %v", x.recordType, k, v, keyErr, valueErr)
		}
	}
}

func FuzzReplay(f *testing.F) {
	for _, x := range kafkaRecords {
		r := encodeRecord(x.recordType, key, &x.value)
		f.Add(r.Key, r.Value)
	}
	f.Fuzz(func(t *testing.T, key, data []byte) {
		sh := new(Service).newShard(nil)
		for range 2 {
			if err := sh.Replay(key, data); err != nil {
				t.Fatal(err)
			}
		}
	})
}
