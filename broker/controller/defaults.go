package controller

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/config"
	"millrace/broker/meta"
	"millrace/replication/quorum"
)

// The defaults of a cluster that has, or is going to have, at least replicatedFactor brokers.
const (
	replicatedFactor = 3
	replicatedMinISR = "2"
)

const minISRConfig = "min.insync.replicas"

// sharedConfigs are the broker configs on which the controller and all brokers must agree. The controller counts a
// replica as an eligible leader because it knows when the partition's leader commits a record.
var sharedConfigs = []string{minISRConfig, "log.durability"}

var clusterDefaults = meta.Resource{Type: meta.BrokerResource}

// provisionalDefaults has min.insync.replicas while the cluster-wide value is the controller's choice for a cluster of
// fewer than three brokers. That tells it from an equal value that an operator has set. Type 0 is Kafka's UNKNOWN, which
// no client can read or alter.
var provisionalDefaults = meta.Resource{Name: "provisional-defaults"}

func isOnlyVoter(im *meta.Image) bool { return len(im.Voters()) == 1 }

func isVoter(im *meta.Image, id int32) bool {
	return slices.ContainsFunc(im.Voters(), func(v quorum.Voter) bool { return int32(v.ID) == id })
}

// isNode reports whether id is a broker or a voter.
func isNode(im *meta.Image, id int32) bool {
	return id == im.NodeID || im.HasBroker(id) || isVoter(im, id)
}

// replicatesByDefault counts voters too, so that a topic created in the first moments of a cluster does not end up with
// one replica.
func replicatesByDefault(im *meta.Image) bool {
	return len(im.Brokers) >= replicatedFactor || len(im.Voters()) >= replicatedFactor
}

// defaultReplication returns the replication factor of a topic that has none of its own. key is the broker config that
// applies to the topic.
func defaultReplication(im *meta.Image, key string) (int, *apiError) {
	n := int(intConfig(im.Config, key, 1))
	switch set := im.Config.IsSet(key); {
	case !set && replicatesByDefault(im):
		n = replicatedFactor
	case !set || im.IsSingleNode(): // a single node's config file may come from a larger cluster
		n = max(1, min(n, len(im.Brokers)))
	}
	if n > len(im.Brokers) {
		return 0, errorf(kerr.InvalidReplicationFactor,
			"The default replication factor is %d, but only %d broker(s) are registered. Start more brokers, or lower %s on the controllers.",
			n, len(im.Brokers), key)
	}
	return n, nil
}

// sharedDefaultChanges returns the changes that give each of sharedConfigs one value on all nodes, whatever their
// config files say: a cluster-wide dynamic default, and no per-broker override. A single node needs none.
func sharedDefaultChanges(im *meta.Image) (changes []meta.Change) {
	if im.IsSingleNode() {
		return nil
	}
	_, wasProvisional := im.Overrides(provisionalDefaults)[minISRConfig]
	for _, key := range sharedConfigs {
		value, source, _ := im.Config.Value(key)
		_, recorded := im.Overrides(clusterDefaults)[key]
		if key == minISRConfig && (!recorded || wasProvisional) {
			unset := recorded || source == config.Default
			provisional := unset && !replicatesByDefault(im)
			if unset && !provisional {
				value, recorded = replicatedMinISR, false
			}
			switch {
			case provisional && !wasProvisional:
				changes = append(changes, &meta.ConfigRecord{Resource: provisionalDefaults, Key: key, Value: &value})
			case !provisional && wasProvisional:
				changes = append(changes, &meta.ConfigRecord{Resource: provisionalDefaults, Key: key})
			}
		}
		if !recorded {
			changes = append(changes, &meta.ConfigRecord{Resource: clusterDefaults, Key: key, Value: &value})
		}
		for _, name := range im.Resources(meta.BrokerResource) {
			r := meta.Resource{Type: meta.BrokerResource, Name: name}
			if _, set := im.Overrides(r)[key]; set && r != clusterDefaults {
				changes = append(changes, &meta.ConfigRecord{Resource: r, Key: key})
			}
		}
	}
	return changes
}

// confirmDefault returns the change that makes the cluster-wide min.insync.replicas the operator's, if a sets it.
func (a *alteration) confirmDefault(im *meta.Image) []meta.Change {
	sets := func(op configOp) bool { return op.key == minISRConfig && op.op == kmsg.IncrementalAlterConfigOpSet }
	if a.resource != clusterDefaults || im.Overrides(provisionalDefaults) == nil || !slices.ContainsFunc(a.ops, sets) {
		return nil
	}
	return []meta.Change{&meta.ConfigRecord{Resource: provisionalDefaults, Key: minISRConfig}}
}
