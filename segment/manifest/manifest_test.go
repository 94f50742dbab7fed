package manifest

import (
	"bytes"
	"testing"

	"millrace/segment/epoch"
)

func FuzzEntry(f *testing.F) {
	id := [16]byte{1, 2}
	f.Add(Encode(id, nil)[headerBytes:])
	f.Add((&Entry{
		Topic: "orders", Partition: 3, TopicID: [16]byte{4}, DirMtimeNs: 1e18,
		Epochs:    []epoch.Entry{{Epoch: 0, StartOffset: 0}, {Epoch: 2, StartOffset: 70}},
		Producers: []byte("snapshot"), Segments: []Segment{{0, 4096}, {50, 100}}, NextOffset: 90, MaxTimestamp: 8,
	}).append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		e, ok := decodeEntry(b)
		if !ok {
			return
		}
		again, err := decode(Encode(id, []*Entry{e}))
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(again[0].append(nil), e.append(nil)) {
			t.Errorf("%+v became %+v", e, again[0])
		}
	})
}
