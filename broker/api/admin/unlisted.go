package admin

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/server"
)

// withoutListener returns the brokers that lack the listener l, as some do while a new listener is rolled out. Its clients
// cannot reach them.
func withoutListener(im *meta.Image, l *server.Listener) (ids []int32) {
	for _, n := range im.Brokers {
		if _, _, ok := im.EndPoint(n.ID, l.Name); !ok && n.ID != im.NodeID {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// withUnlisted returns the offline replicas together with those on the unlisted brokers.
func withUnlisted(replicas, offline, unlisted []int32) []int32 {
	if len(unlisted) == 0 {
		return offline
	}
	return slices.DeleteFunc(slices.Clone(replicas), func(id int32) bool { return !slices.Contains(offline, id) && !slices.Contains(unlisted, id) })
}

// hideUnlisted returns topics as Kafka describes them to a client that cannot reach the unlisted brokers. Version 0 has no
// list of offline replicas, so it leaves out all that are not on a live broker. topics is not modified.
func hideUnlisted(topics []kmsg.MetadataResponseTopic, version int16, live []broker, unlisted []int32) []kmsg.MetadataResponseTopic {
	if version > 0 && len(unlisted) == 0 {
		return topics
	}
	isDown := func(id int32) bool { return !slices.ContainsFunc(live, func(b broker) bool { return b.id == id }) }
	topics = slices.Clone(topics)
	for i := range topics {
		topics[i].Partitions = slices.Clone(topics[i].Partitions)
		for j := range topics[i].Partitions {
			p := &topics[i].Partitions[j]
			p.OfflineReplicas = withUnlisted(p.Replicas, p.OfflineReplicas, unlisted)
			if slices.Contains(unlisted, p.Leader) {
				p.Leader, p.ErrorCode = -1, kerr.ListenerNotFound.Code
				if version < 6 {
					p.ErrorCode = kerr.LeaderNotAvailable.Code
				}
			}
			if version == 0 && slices.ContainsFunc(p.Replicas, isDown) {
				p.Replicas, p.ISR = slices.DeleteFunc(slices.Clone(p.Replicas), isDown), slices.DeleteFunc(slices.Clone(p.ISR), isDown)
				if p.ErrorCode == 0 {
					p.ErrorCode = kerr.ReplicaNotAvailable.Code
				}
			}
		}
	}
	return topics
}
