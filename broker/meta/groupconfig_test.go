package meta_test

import (
	"testing"
	"time"

	"millrace/broker/base/config"
	"millrace/broker/meta"
)

func TestAGroupsConfigFollowsItsOverridesAndTheClustersDefaults(t *testing.T) {
	cfg, _, err := config.NewTable().Load(nil)
	if err != nil {
		t.Fatal(err)
	}
	im, group := meta.NewImage(cfg, "cluster"), meta.Resource{Type: meta.GroupResource, Name: "g"}
	for _, step := range []struct {
		change meta.ConfigRecord
		want   time.Duration
	}{
		{meta.ConfigRecord{Resource: group, Key: "share.delivery.count.limit", Value: new("3")}, time.Second},
		{meta.ConfigRecord{Resource: meta.Resource{Type: meta.BrokerResource}, Key: "group.share.assignment.interval.ms", Value: new("2000")}, 2 * time.Second},
		{meta.ConfigRecord{Resource: group, Key: "share.assignment.interval.ms", Value: new("0")}, 0},
		{meta.ConfigRecord{Resource: group, Key: "share.assignment.interval.ms"}, 2 * time.Second},
	} {
		if im, err = im.With([]meta.Change{&step.change}); err != nil {
			t.Fatal(err)
		}
		if got := im.GroupConfig("g").Share; got.AssignmentInterval != step.want || got.DeliveryCountLimit != 3 {
			t.Errorf("after a change of %s: got %+v, want an interval of %v", step.change.Key, got, step.want)
		}
	}
	if limit := im.GroupConfig("other").Share.DeliveryCountLimit; limit != 5 {
		t.Errorf("another group has the limit %d", limit)
	}
}
