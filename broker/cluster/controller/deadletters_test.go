package controller_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/server"
)

const (
	letterTopic   = "errors.deadletterqueue.topic.name"
	letterRecords = "errors.deadletterqueue.copy.record.enable"
	letterExpired = "errors.deadletterqueue.expired.enable"
)

func TestDeadLetterConfigsThatCannotWorkAreRefusedOnEveryPath(t *testing.T) {
	b := open(t, nil)
	enabled := func(name string, cfg ...string) kmsg.CreateTopicsRequestTopic {
		return topic(name, 1, 1, append(cfg, meta.DeadLetterEnableConfig, "true")...)
	}
	b.mustCreate(enabled("failed"), topic("dlq.off", 1, 1), enabled("dlq.table", "cleanup.policy", "compact"), enabled("dlq.tiny", "max.message.bytes", "10"))
	b.mustCreate(topic("dlq.view", 1, 1, "view.source", "failed"))
	for want, cfg := range map[string][]string{
		`must have a name that begins with "dlq.". Use dlq.failed`:                        {letterTopic, "failed"},
		"does not exist. Create it with: millrace topic create dlq.nosuch --dead-letters": {letterTopic, "dlq.nosuch"},
		"millrace topic alter dlq.off --set errors.deadletterqueue.group.enable=true":     {letterTopic, " dlq.off"},
		"dlq.view is a view":                            {letterTopic, "dlq.view"},
		"must not start with '__'":                      {letterTopic, meta.ShareGroupState},
		"does not have a valid name":                    {letterTopic, "dlq.a/b"},
		"dead letters have no key":                      {letterTopic, "dlq.table"},
		"too small for any dead letter":                 {letterTopic, "dlq.tiny"},
		"expired.enable=true needs a dead-letter topic": {letterExpired, "true"},
	} {
		cfg = append(cfg, "share.retry.backoff.ms", "5")
		code, message := b.alter(meta.GroupResource, "g", cfg...)
		wantRefusal(t, "AlterConfigs", code, message, kerr.InvalidConfig, want)
		for _, validateOnly := range []bool{false, true} {
			code, message = b.incremental(validateOnly, meta.GroupResource, "g", setting(cfg...)...)
			wantRefusal(t, "IncrementalAlterConfigs", code, message, kerr.InvalidConfig, want)
		}
	}
	if set := b.image().Overrides(meta.Resource{Type: meta.GroupResource, Name: "g"}); len(set) > 0 {
		t.Errorf("refused requests have set %v", set)
	}

	code, message := b.alter(meta.GroupResource, "g", letterTopic, "dlq.table", letterRecords, "true")
	b.check("a compacted topic for dead letters with keys", code, message, 0, "")
	code, message = b.incremental(false, meta.GroupResource, "g", setting(letterRecords, "false")...)
	wantRefusal(t, "taking the keys away", code, message, kerr.InvalidConfig, "have no key")

	b.UpdateFeatures(server.Client{}, &kmsg.UpdateFeaturesRequest{Version: 2, FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{
		{Feature: meta.ShareFeature, MaxVersionLevel: 1, UpgradeType: 2},
	}})
	code, message = b.alter(meta.GroupResource, "h", letterTopic, "dlq.table", letterRecords, "true")
	wantRefusal(t, "an old share.version", code, message, kerr.InvalidConfig, "--feature share.version=2")
}

func TestGroupWhoseDeadLetterTopicWasDisabledCanStillBeChanged(t *testing.T) {
	b := open(t, nil)
	b.mustCreate(topic("dlq.a", 1, 1, meta.DeadLetterEnableConfig, "true"))
	code, message := b.alter(meta.GroupResource, "g", letterTopic, "dlq.a")
	b.check("set the topic", code, message, 0, "")
	code, message = b.alter(meta.TopicResource, "dlq.a")
	b.check("disable the topic", code, message, 0, "")

	code, message = b.incremental(false, meta.GroupResource, "g", setting(letterTopic, "dlq.a")...)
	wantRefusal(t, "set the topic again", code, message, kerr.InvalidConfig, "does not have "+meta.DeadLetterEnableConfig)
	code, message = b.alter(meta.GroupResource, "g", letterTopic, "dlq.a", "share.retry.backoff.ms", "5")
	b.check("set another config", code, message, 0, "")
	code, message = b.alter(meta.GroupResource, "g")
	b.check("unset the topic", code, message, 0, "")
}
