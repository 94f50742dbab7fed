package admin_test

import (
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
)

// A metadata log adopted from Kafka has finalized features that Millrace lacks.
func TestOnlySupportedFeaturesAreAdvertised(t *testing.T) {
	b := open(t, nil)
	b.commit(&meta.FeatureLevelRecord{Name: meta.MetadataVersion, Level: meta.MetadataLevel},
		&meta.FeatureLevelRecord{Name: "transaction.version", Level: 1}, &meta.FeatureLevelRecord{Name: "eligible.leader.replicas.version", Level: 1},
		&meta.FeatureLevelRecord{Name: "streams.version", Level: 0})
	req := kmsg.NewPtrApiVersionsRequest()
	req.Version = 4
	resp := req.ResponseKind().(*kmsg.ApiVersionsResponse)
	b.AddFeatures(resp)
	got := check(t, req, resp)
	const name, level = meta.MetadataVersion, meta.MetadataLevel
	supported := []kmsg.ApiVersionsResponseSupportedFeature{
		{Name: name, MinVersion: level, MaxVersion: level}, {Name: meta.LevelFeature, MinVersion: meta.OldestLevel, MaxVersion: meta.HighestLevel},
		{Name: "transaction.version", MaxVersion: 2}, {Name: "group.version", MaxVersion: 1}, {Name: "share.version", MaxVersion: 2},
		{Name: "streams.version", MaxVersion: 1},
	}
	finalized := []kmsg.ApiVersionsResponseFinalizedFeature{
		{Name: name, MinVersionLevel: level, MaxVersionLevel: level},
		{Name: meta.LevelFeature, MinVersionLevel: meta.HighestLevel, MaxVersionLevel: meta.HighestLevel},
		{Name: "transaction.version", MinVersionLevel: 1, MaxVersionLevel: 1},
		{Name: "group.version", MinVersionLevel: 1, MaxVersionLevel: 1},
		{Name: "share.version", MinVersionLevel: 2, MaxVersionLevel: 2},
	}
	if !reflect.DeepEqual(got.SupportedFeatures, supported) || !reflect.DeepEqual(got.FinalizedFeatures, finalized) ||
		got.FinalizedFeaturesEpoch != b.store.Image().Version {
		t.Errorf("response %+v", got)
	}
}
