package controller

import (
	"maps"
	"slices"

	"millrace/broker/base/config"
	"millrace/broker/meta"
	"millrace/replication/election"
)

// clearThrottles removes the throttled replicas of the partitions whose reassignments end in this draft. In Kafka they
// stay until an operator removes them, and slow down the next replica that has to catch up. The brokers' rates stay,
// because they have no effect without listed replicas.
func (d *draft) clearThrottles() {
	ended := map[string]map[int32]bool{}
	add := func(id election.PartitionID) {
		if t := d.im.TopicByID(id.Topic); t != nil {
			if ended[t.Name] == nil {
				ended[t.Name] = map[int32]bool{}
			}
			ended[t.Name][id.Index] = true
		}
	}
	for _, id := range d.alreadyAssigned {
		add(id)
	}
	for _, record := range d.decision.Records {
		if r, ok := record.(election.PartitionChange); ok && r.Reassigned {
			add(r.ID)
		}
	}
	for _, topic := range slices.Sorted(maps.Keys(ended)) {
		resource := meta.Resource{Type: meta.TopicResource, Name: topic}
		for _, key := range []string{config.LeaderThrottledReplicas, config.FollowerThrottledReplicas} {
			list, set := d.im.Overrides(resource)[key]
			switch rest := config.WithoutPartitions(list, ended[topic]); {
			case set && rest == "":
				d.add(&meta.ConfigRecord{Resource: resource, Key: key})
			case rest != list:
				d.add(&meta.ConfigRecord{Resource: resource, Key: key, Value: &rest})
			}
		}
	}
}
