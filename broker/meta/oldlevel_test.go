package meta_test

import (
	"strings"
	"testing"

	"millrace/broker/meta"
	"millrace/broker/meta/metatest"
)

func TestTheLevelOfALogDir(t *testing.T) {
	recorded := func(level int16) meta.Change { return &meta.FeatureLevelRecord{Name: meta.LevelFeature, Level: level} }
	registered := func(epoch int64, feature string, low, high int16) meta.Change {
		return &meta.RegisterBrokerRecord{BrokerID: 1, BrokerEpoch: epoch, Features: []meta.BrokerFeature{{Name: feature, Min: low, Max: high}}}
	}
	seven, eight := registered(1, meta.LevelFeature, 1, 7), registered(2, meta.LevelFeature, 1, 8)
	for name, c := range map[string]struct {
		records []meta.Change
		refused string
	}{
		"empty":                      {nil, ""},
		"Kafka":                      {[]meta.Change{registered(1, meta.MetadataVersion, 1, 20)}, ""},
		"old single node":            {[]meta.Change{seven}, "level 7"},
		"upgraded single node":       {[]meta.Change{seven, eight}, ""},
		"old cluster of new brokers": {[]meta.Change{recorded(6), eight}, "level 6"},
		"upgraded cluster":           {[]meta.Change{recorded(7), seven, recorded(8)}, ""},
	} {
		store, log := metatest.OpenEmpty(t, nil)
		if err := store.Commit(func(*meta.Image) ([]meta.Change, error) { return c.records, nil }); err != nil {
			t.Fatal(err)
		}
		err := meta.CheckLevelOfDirs([]string{t.TempDir(), log.Dir()})
		if (err == nil) != (c.refused == "") || err != nil && !strings.Contains(err.Error(), c.refused) {
			t.Errorf("%s: got %v, want %q", name, err, c.refused)
		}
	}
}
