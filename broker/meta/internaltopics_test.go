package meta_test

import (
	"testing"

	"millrace/broker/meta"
	"millrace/broker/meta/metatest"
)

func TestInternalTopicsIgnoreHarmfulDefaultsAndStoredConfigs(t *testing.T) {
	harmful := []struct{ topicKey, brokerKey, value string }{
		{"cleanup.policy", "log.cleanup.policy", "compact,delete"},
		{"retention.bytes", "log.retention.bytes", "1"},
		{"retention.ms", "log.retention.ms", "1"},
		{"delete.retention.ms", "log.cleaner.delete.retention.ms", "0"},
		{"durability", "log.durability", "async"},
		{"unclean.leader.election.enable", "unclean.leader.election.enable", "true"},
		{"max.message.bytes", "message.max.bytes", "1"},
		{"message.timestamp.before.max.ms", "log.message.timestamp.before.max.ms", "0"},
		{"message.timestamp.after.max.ms", "log.message.timestamp.after.max.ms", "0"},
	}
	for _, name := range []string{meta.ConsumerOffsets, meta.TransactionState, meta.ShareGroupState, meta.AuditLog} {
		s, _ := metatest.Open(t, nil)
		create(t, s, name, 1)
		check := func(cause string, ownRetention bool) {
			t.Helper()
			c := s.Image().Topic(name).Config
			safe := c.Durability == "flush" && !c.UncleanLeaderElection
			switch name {
			case meta.ShareGroupState:
				safe = safe && !c.Compact && c.RetentionMs == -1 && c.RetentionBytes == -1
			case meta.AuditLog:
				safe = safe && !c.Compact && min(int64(c.MaxMessageBytes), c.TimestampBeforeMaxMs, c.TimestampAfterMaxMs) > 1<<20 &&
					(ownRetention || c.RetentionMs > 1 && c.RetentionBytes == -1)
			default:
				safe = safe && c.Compact && !c.Delete && c.DeleteRetentionMs > 0
			}
			if !safe {
				t.Fatalf("with %s, %s has the config %+v", cause, name, c)
			}
		}
		check("no settings", false)
		for _, h := range harmful {
			set(t, s, meta.Resource{Type: meta.BrokerResource}, h.brokerKey, h.value)
			check("the default "+h.brokerKey, false)
		}
		for _, h := range harmful {
			set(t, s, meta.Resource{Type: meta.TopicResource, Name: name}, h.topicKey, h.value)
			check("the stored "+h.topicKey, true)
		}
	}
}
