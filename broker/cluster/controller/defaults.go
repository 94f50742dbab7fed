package controller

import (
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/broker/meta"
	"millrace/replication/quorum"
)

// replicatedMinISR is the default of a cluster that replicates by default.
const replicatedMinISR = "2"

const minISRConfig = config.MinInSyncReplicas

// sharedConfigs are the broker configs on which the controller and all brokers must agree. The controller counts a
// replica as an eligible leader because it knows when the partition's leader commits a record.
var sharedConfigs = []string{minISRConfig, "log.durability"}

var clusterDefaults = meta.Resource{Type: meta.BrokerResource}

// provisionalDefaults has min.insync.replicas while the cluster-wide value is the controller's choice for a cluster of
// fewer than three brokers, or comes from the brokers' files. That tells it from an equal value that an operator has set. Type 0 is Kafka's UNKNOWN, which
// no client can read or alter.
var provisionalDefaults = meta.Resource{Name: "provisional-defaults"}

func isOnlyVoter(im *meta.Image) bool { return len(im.Voters()) == 1 }

func isVoter(im *meta.Image, id int32) bool { return quorum.HasVoter(im.Voters(), id) }

// isNode reports whether id is a broker or a voter.
func isNode(im *meta.Image, id int32) bool {
	return id == im.NodeID || im.HasBroker(id) || isVoter(im, id)
}

// defaultReplication returns the replication factor of a topic that has none of its own. key is the broker config that
// applies to the topic, and origin the broker that creates it automatically, or meta.NoBroker.
func defaultReplication(im *meta.Image, origin int32, key string) (int, *apiError) {
	n := im.ForNewTopic(origin, key)
	if n > len(im.Brokers) {
		return 0, errorf(kerr.InvalidReplicationFactor,
			"The default replication factor is %d, but only %d broker(s) are registered. Start more brokers, or lower %s.",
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
	for _, key := range sharedConfigs {
		value, _, _ := im.Config.Value(key)
		if key == minISRConfig {
			var chosenFor *meta.Resource
			value, chosenFor = defaultMinISR(im)
			changes = append(changes, markDefault(im, chosenFor)...)
		}
		if old, recorded := im.Overrides(clusterDefaults)[key]; !recorded || key == minISRConfig && old != value {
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

// defaultMinISR returns the cluster-wide min.insync.replicas. While the value can still follow the brokers and their
// files, mark is the resource that says so.
func defaultMinISR(im *meta.Image) (value string, mark *meta.Resource) {
	stored, recorded := im.Overrides(clusterDefaults)[minISRConfig]
	own, source, _ := im.Config.Value(minISRConfig)
	inFile, setInFile := im.Config.Static(minISRConfig)
	onBrokers, setOnAll := im.HighestInFiles(minISRConfig)
	switch {
	case recorded && im.Overrides(provisionalDefaults) == nil && !im.HasChosenMinISR():
		return stored, nil
	case !recorded && source != config.Default:
		return own, nil
	case setInFile:
		return inFile, nil
	case setOnAll || onBrokers > 1: // one broker can raise it, but not lower it
		return strconv.Itoa(onBrokers), &provisionalDefaults
	case !im.ReplicatesByDefault() && !im.HasChosenMinISR():
		return "1", &provisionalDefaults
	}
	return replicatedMinISR, &meta.ChosenDefaults
}

// markDefault returns the changes after which only mark, which may be nil, has the key min.insync.replicas.
func markDefault(im *meta.Image, mark *meta.Resource) (changes []meta.Change) {
	for _, r := range []meta.Resource{provisionalDefaults, meta.ChosenDefaults} {
		_, has := im.Overrides(r)[minISRConfig]
		switch wanted := mark != nil && *mark == r; {
		case wanted && !has:
			changes = append(changes, &meta.ConfigRecord{Resource: r, Key: minISRConfig, Value: new("1")})
		case has && !wanted:
			changes = append(changes, &meta.ConfigRecord{Resource: r, Key: minISRConfig})
		}
	}
	return changes
}

// confirmDefault returns the changes that make the cluster-wide min.insync.replicas the operator's, if a sets it.
func (a *alteration) confirmDefault(im *meta.Image) []meta.Change {
	sets := func(op configOp) bool { return op.key == minISRConfig && op.op == kmsg.IncrementalAlterConfigOpSet }
	if a.resource != clusterDefaults || !slices.ContainsFunc(a.ops, sets) {
		return nil
	}
	return markDefault(im, nil)
}
