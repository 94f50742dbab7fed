package oracle

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeQuorum, UpdateFeatures and UnregisterBroker.

func quorumProbes() []Probe {
	return []Probe{
		{Name: "quorum-describe", Play: describeQuorum, Rules: []Rule{
			messages, endpoint, Drawn("*.HighWatermark"), Drawn("*.LogEndOffset"), Drawn("*Timestamp"), Drawn("*.LeaderEpoch"),
		}},
		{Name: "features-update", Rules: []Rule{messages}, Play: updateFeatures},
		{Name: "unregister-unknown-broker", Play: func(r *Run) {
			r.askAny("answer", 0, &kmsg.UnregisterBrokerRequest{BrokerID: 99})
		}},
	}
}

func describeQuorum(r *Run) {
	ask := func(label string, version int16, topic string, partition int32) {
		req := kmsg.NewPtrDescribeQuorumRequest()
		req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: topic, Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{Partition: partition}}}}
		r.askAny(label, version, req)
	}
	for v := range int16(3) {
		ask(fmt.Sprint("v", v), v, "__cluster_metadata", 0)
	}
	ask("other partition", 2, "__cluster_metadata", 1)
	ask("other topic", 2, r.Name("none"), 0)
	r.askAny("no topics", 2, kmsg.NewPtrDescribeQuorumRequest())
}

// updateFeatures sends only updates that change nothing.
func updateFeatures(r *Run) {
	const upgrade, safeDowngrade = 1, 2
	const current = 33 // 4.4-IV2
	type update = kmsg.UpdateFeaturesRequestFeatureUpdate
	same := update{Feature: "metadata.version", MaxVersionLevel: current, UpgradeType: upgrade}
	unknown := update{Feature: "unknown", MaxVersionLevel: 1, UpgradeType: upgrade}
	for _, c := range []struct {
		label   string
		updates []update
	}{
		{"none", nil},
		{"same level", []update{same}},
		{"downgrade to same level", []update{{Feature: same.Feature, MaxVersionLevel: current, UpgradeType: safeDowngrade}}},
		{"too high", []update{{Feature: same.Feature, MaxVersionLevel: 999, UpgradeType: upgrade}}},
		{"upgrade to lower level", []update{{Feature: same.Feature, MaxVersionLevel: current - 1, UpgradeType: upgrade}}},
		{"negative", []update{{Feature: same.Feature, MaxVersionLevel: -1, UpgradeType: upgrade}}},
		{"unknown feature", []update{unknown}},
		{"one of two fails", []update{same, unknown}},
		{"twice", []update{same, same}},
	} {
		for v := range int16(3) {
			req := kmsg.NewPtrUpdateFeaturesRequest()
			req.TimeoutMillis, req.FeatureUpdates = 5000, c.updates
			r.askAny(fmt.Sprintf("%s v%d", c.label, v), v, req)
		}
	}
}
