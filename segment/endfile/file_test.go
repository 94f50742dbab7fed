package endfile

import (
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"

	"millrace/segment/checkpointfile"
	"millrace/segment/vfs"
)

func TestEveryLoadFindsWhatWasUpdated(t *testing.T) {
	path, rnd := filepath.Join(t.TempDir(), "ends"), rand.New(rand.NewPCG(1, 0))
	want := map[checkpointfile.Key]int64{}
	for range 20 {
		f, err := Load(vfs.OS{}, path)
		if err != nil || len(f.Keys()) != len(want) {
			t.Fatalf("%d entries, want %d; error %v", len(f.Keys()), len(want), err)
		}
		for key, offset := range want {
			if got, _ := f.Get(key.Topic, key.Partition); got != offset {
				t.Fatalf("%v has offset %d, want %d", key, got, offset)
			}
		}
		for range 200 {
			key := checkpointfile.Key{Topic: strings.Repeat("t", 1+rnd.IntN(6)*50), Partition: rnd.Int32N(40)}
			if rnd.IntN(3) == 0 {
				f.Remove(key.Topic, key.Partition)
				delete(want, key)
			} else {
				want[key] = rnd.Int64()
				f.Set(key.Topic, key.Partition, want[key])
			}
		}
		if err := f.Update(); err != nil {
			t.Fatal(err)
		}
		f.Close()
	}
}

func FuzzParse(f *testing.F) {
	seed := make([]byte, 100)
	encode(seed[recordAlign:], checkpointfile.Key{Topic: "t", Partition: 3}, 7)
	f.Add(seed)
	f.Fuzz(func(t *testing.T, content []byte) {
		var first, second File
		first.parse(content)
		first.Set("new", 0, 1)
		second.parse(first.content)
		if len(second.positions) != len(first.positions) {
			t.Errorf("%d records are read back as %d", len(first.positions), len(second.positions))
		}
	})
}
