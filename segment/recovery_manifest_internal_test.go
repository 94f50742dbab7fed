package segment

import (
	"encoding/hex"
	"reflect"
	"testing"
	"time"

	"millrace/segment/epoch"
)

// Who opens the indexes of a segment waits for the log's lock in the end. An append that had that and waited for the other way
// round hung both, for ever.
func TestTheFirstAppendAfterAStartWaitsForNoReader(t *testing.T) {
	d := openDir(t, DirOptions{})
	appendDurably(t, openLog(t, d, "t", unlimited), 0)
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	l := openLog(t, openDir(t, DirOptions{Path: d.opts.Path}), "t", unlimited)
	seg := l.active()
	seg.openMu.Lock()
	defer seg.openMu.Unlock()
	appended := make(chan error, 1)
	b := oneRecord(t, 100)
	go func() {
		_, err := l.Append(b, 0)
		appended <- err
	}()
	select {
	case err := <-appended:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(10 * time.Second):
		t.Fatal("it waits")
	}
}

func FuzzManifest(f *testing.F) {
	id := [16]byte{1, 2}
	f.Add(encodeManifest(id, nil)[manifestHeaderBytes:])
	f.Add((&manifestEntry{
		topic: "orders", partition: 3, topicID: [16]byte{4}, dirMtimeNs: 1e18, epochs: []epoch.Entry{{Epoch: 0, StartOffset: 0}, {Epoch: 2, StartOffset: 70}},
		producers: []byte("snapshot"), segments: []manifestSegment{{0, 4096}, {50, 100}}, nextOffset: 90, maxTimestamp: 8, baseEpoch: -1,
	}).append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		s, ok := decodeManifestEntry(b)
		if !ok {
			return
		}
		again, err := decodeManifest(encodeManifest(id, []*manifestEntry{s}), hex.EncodeToString(id[:]))
		if err != nil {
			t.Fatal(err)
		}
		if got := again[topicPartition{s.topic, s.partition}]; !reflect.DeepEqual(got.append(nil), s.append(nil)) {
			t.Errorf("%+v became %+v", s, got)
		}
	})
}
