package meta

import "millrace/broker/base/config"

// ChosenDefaults has the key config.MinInSyncReplicas while the cluster-wide value is 2 only because the controller has chosen
// that for a cluster of three or more brokers. No client can read or alter it.
var ChosenDefaults = Resource{Name: "chosen-defaults"}

// HasChosenMinISR reports whether the cluster-wide min.insync.replicas is the controller's choice and not an operator's.
func (im *Image) HasChosenMinISR() bool {
	_, chosen := im.Overrides(ChosenDefaults)[config.MinInSyncReplicas]
	return chosen
}

// resolveMinISR completes a topic config that has just been resolved from overrides.
func (im *Image) resolveMinISR(c *config.Topic, overrides map[string]string) {
	_, own := overrides[config.MinInSyncReplicas]
	c.MinISRIsDefault = !own && im.HasChosenMinISR()
}

// LowersMinISR reports whether a topic with that many replicas needs only one in sync although it inherits a higher minimum. See
// isr.PartitionState.EffectiveMinISR. A view has no replicas.
func (im *Image) LowersMinISR(replicas int) bool {
	return im.HasChosenMinISR() && replicas > 0 && replicas < replicatedFactor
}

// ReplicationFactor returns the highest one of the topic's partitions.
func (t *Topic) ReplicationFactor() (n int) {
	for i := range t.Partitions {
		n = max(n, len(t.Partitions[i].Replicas)-len(t.Partitions[i].Adding))
	}
	return n
}
