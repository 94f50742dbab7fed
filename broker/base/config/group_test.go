package config

import (
	"strings"
	"testing"
	"time"
)

func TestGroupConfigsFollowTheBrokersLimits(t *testing.T) {
	b := mustLoad(t, map[string]string{"group.consumer.min.session.timeout.ms": "1000", "group.share.max.delivery.count.limit": "20"})
	for setting, want := range map[string]string{
		"consumer.session.timeout.ms=6000":             "",
		"consumer.session.timeout.ms=999":              "must be in the range 1000 to 60000 inclusive.",
		"consumer.session.timeout.ms=5000":             "must be greater than consumer.heartbeat.interval.ms",
		"share.delivery.count.limit=20":                "",
		"streams.num.standby.replicas=3":               "must be less than or equal to 2",
		"streams.task.offset.interval.ms=1":            "must be greater than or equal to 15000",
		"streams.rack.aware.assignment.tags=a,b,a":     "duplicate tag keys",
		"share.auto.offset.reset=by_duration:P1DT":     "by_duration:<PnDTnHnMn.nS>",
		"errors.deadletterqueue.topic.name=__internal": "must not start with '__'",
	} {
		name, value, _ := strings.Cut(setting, "=")
		err := b.ValidateGroup(map[string]string{name: value})
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", setting, err, want)
		}
	}
}

func TestStoredGroupConfigsAreUsedAsFarAsTheyAreValid(t *testing.T) {
	g := mustLoad(t, map[string]string{"group.share.delivery.count.limit": "3"}).ResolveGroup(map[string]string{
		"share.record.lock.duration.ms": "1000", "share.delivery.count.limit": "x", "of.a.newer.version": "1",
		"share.auto.offset.reset": "by_duration:P1DT2.5S", "errors.deadletterqueue.copy.headers.enable": "true",
	}).Share
	if g.RecordLockDuration != 15*time.Second || g.DeliveryCountLimit != 3 || !g.DeadLetterCopyHeaders ||
		g.OffsetReset != (OffsetReset{ResetByDuration, 24*time.Hour + 2500*time.Millisecond}) {
		t.Errorf("%+v", g)
	}
}

func TestABrokerRefusesGroupDefaultsThatCannotWork(t *testing.T) {
	for want, props := range map[string]map[string]string{
		"add classic to the list":                           {"group.coordinator.rebalance.protocols": "consumer"},
		"or equal to group.share.min.heartbeat.interval.ms": {"group.share.heartbeat.interval.ms": "100"},
		"or equal to group.streams.max.standby.replicas":    {"group.streams.num.standby.replicas": "3"},
		"less than group.consumer.session.timeout.ms":       {"group.consumer.min.session.timeout.ms": "1", "group.consumer.session.timeout.ms": "5000"},
		"cannot load classes":                               {"group.consumer.assignors": "range,com.example.Assignor"},
	} {
		if _, _, err := core.Load(props); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: got %v, want %q", props, err, want)
		}
	}
}
