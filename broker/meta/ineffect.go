package meta

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"millrace/broker/base/config"
	"millrace/replication/quorum"
)

// NoBroker is the origin of a topic that a client has asked for with CreateTopics.
const NoBroker = -1

// replicatedFactor is the default replication factor of a cluster that has, or is going to have, that many brokers.
const replicatedFactor = 3

// ReplicatesByDefault counts voters too, so that a topic created in the first moments of a cluster does not end up with
// one replica.
func (im *Image) ReplicatesByDefault() bool {
	return len(im.Brokers) >= replicatedFactor || len(im.Voters()) >= replicatedFactor
}

// inFile is BrokerSetting, but also knows the file of a single node.
func (im *Image) inFile(node int32, key string) string {
	if node == im.NodeID {
		if value, set := im.Config.FromFile(key); set {
			return value
		}
	}
	value, _ := im.BrokerSetting(node, key)
	return value
}

// NumberInFile returns a positive numeric config from the file of a node, or 0.
func (im *Image) NumberInFile(node int32, key string) int {
	n, _ := strconv.Atoi(im.inFile(node, key))
	return max(n, 0)
}

// HighestInFiles returns the highest value of a numeric config in the nodes' files, and whether all brokers set it.
// One broker that joins with a low value must not change the defaults of the cluster.
func (im *Image) HighestInFiles(key string) (highest int, setOnAll bool) {
	setOnAll = len(im.Brokers) > 0
	for _, node := range im.NodeIDs() {
		n := im.NumberInFile(node, key)
		highest, setOnAll = max(highest, n), setOnAll && (n > 0 || !im.HasBroker(node))
	}
	return highest, setOnAll
}

// ForNewTopic returns a numeric broker config for a topic that the broker origin creates: that broker's value, or else the highest
// of the voters'. A voter that does not set it counts with that of HighestInFiles, or with the default. The result is the same
// on all nodes, whichever controller is active.
func (im *Image) ForNewTopic(origin int32, key string) int {
	unset, _ := strconv.Atoi(im.Config.Table().BrokerOption(key).Default)
	isFactor := strings.HasSuffix(key, ".replication.factor")
	switch highest, setOnAll := im.HighestInFiles(key); {
	case isFactor && im.IsSingleNode(): // its file may come from a larger cluster
		return 1
	case setOnAll:
		unset = highest
	case isFactor && im.ReplicatesByDefault():
		unset = replicatedFactor
	case isFactor:
		unset = max(1, min(unset, len(im.Brokers)))
	case strings.HasSuffix(key, ".min.isr"):
		unset = int(im.Config.Configured(config.MinInSyncReplicas))
	}
	onVoters := 0
	for _, v := range im.Voters() {
		if _, known := im.BrokerSetting(int32(v.ID), config.LogDirs); known || int32(v.ID) == im.NodeID {
			onVoters = max(onVoters, cmp.Or(im.NumberInFile(int32(v.ID), key), unset))
		}
	}
	return cmp.Or(im.NumberInFile(origin, key), onVoters, unset)
}

// StateTopic returns the partitions and the overrides with which the broker origin creates the topic of a coordinator. For any
// other topic, it returns its arguments.
func (im *Image) StateTopic(origin int32, name string, partitions int32, overrides map[string]string) (int32, map[string]string) {
	prefix := map[string]string{
		ConsumerOffsets: "offsets.topic.", TransactionState: "transaction.state.log.", ShareGroupState: "share.coordinator.state.topic.",
	}[name]
	if prefix == "" {
		return partitions, overrides
	}
	all := writableCopy(overrides)
	all["segment.bytes"] = strconv.Itoa(im.ForNewTopic(origin, prefix+"segment.bytes"))
	// If no file sets it, the topic follows later changes of the cluster's minimum.
	if highest, _ := im.HighestInFiles(prefix + "min.isr"); highest > 0 {
		all[config.MinInSyncReplicas] = strconv.Itoa(im.ForNewTopic(origin, prefix+"min.isr"))
	}
	return int32(im.ForNewTopic(origin, prefix+"num.partitions")), all
}

// DeletesTopics reports whether topics may be deleted. Any node can forbid that.
func (im *Image) DeletesTopics() bool {
	forbids := func(node int32) bool { return strings.EqualFold(im.inFile(node, "delete.topic.enable"), "false") }
	return !slices.ContainsFunc(im.NodeIDs(), forbids)
}

// ShortestMs returns the active controller's value of a time, or a shorter one that any node's file sets.
func (im *Image) ShortestMs(key string) int64 {
	text, _ := im.OnController(key)
	ms, _ := strconv.Atoi(text)
	for _, node := range im.NodeIDs() {
		ms = min(ms, cmp.Or(im.NumberInFile(node, key), ms))
	}
	return int64(ms)
}

// activeController returns the leader of the quorum, or this node if it knows of none.
func (im *Image) activeController() int32 {
	if im.current != nil {
		if l, _ := im.current.watchLeadership(); l.Leader != quorum.NoNode {
			return int32(l.Leader)
		}
	}
	return im.NodeID
}

// OnController returns the active controller's value of a config, and whether that was set at run time.
func (im *Image) OnController(key string) (value string, dynamic bool) {
	node := im.activeController()
	value = cmp.Or(im.Overrides(Resource{BrokerResource, strconv.Itoa(int(node))})[key], im.DynamicConfigs().ClusterDefault[key])
	if value != "" {
		return value, true
	}
	value = cmp.Or(im.inFile(node, key), im.Config.Table().BrokerOption(key).Default)
	if key == config.UncleanElection && value != "false" && im.hasOnlyCleanElections() {
		value = "false"
	}
	return value, false
}

// BrokerEntries describes this node's configs. Where the cluster decides a value, it asks the function that the controller asks.
func (im *Image) BrokerEntries() []config.Entry {
	entries, listener := im.Config.Entries(nil), im.Config.Cluster.InterBrokerListener
	for i, e := range entries {
		var value any
		switch key := e.Name; {
		case key == config.MessageMaxBytes:
			value = min(im.Config.Configured(key), im.MaxBatchBytes())
		case key == "replica.selector.class" && !im.Config.Cluster.RackAwareReads:
			value = config.LeaderSelector
		case key == "inter.broker.listener.name" && listener != "" && e.Value != nil:
			value = listener
		case key == "security.inter.broker.protocol" && listener != "":
			value = im.Config.ProtocolOf(listener)
		case slices.Contains(config.OnlyOnController, key):
			value, _ = im.OnController(key)
		case !slices.Contains(config.AdoptedByController, key), key == config.MinInSyncReplicas, key == config.AuthorizerClass:
			continue
		case key == "delete.topic.enable":
			value = im.DeletesTopics()
		case key == config.TokenMaxLifetime, key == config.TokenValidity:
			value = im.ShortestMs(key)
		case key == "num.partitions", strings.HasSuffix(key, ".replication.factor"): // programs pass these to CreateTopics
			value = im.ForNewTopic(NoBroker, key)
		default:
			value = im.ForNewTopic(im.NodeID, key)
		}
		entries[i].Value = new(fmt.Sprint(value))
	}
	return entries
}

// TopicEntries describes the configs of a topic, which need not exist yet, with the values in effect. The synonyms keep the
// values that were set. replicas is the highest replication factor of its partitions.
func (im *Image) TopicEntries(name string, overrides map[string]string, replicas int) []config.Entry {
	overrides = Requirements(im.Config, name).Apply(im.Config, overrides)
	entries, tiered := config.TopicEntries(im.Config, overrides), config.Values{}
	if slices.ContainsFunc(entries, func(e config.Entry) bool { return e.Name == config.RemoteStorageEnable && *e.Value == "true" }) {
		_, _ = im.Config.ResolveTopicInto(tiered, overrides) // an invalid stored override is described as it is
	}
	for i := range entries {
		e := &entries[i]
		if v := tiered[e.Name]; v != nil {
			e.Value = new(config.Format(v))
		}
		_, own := overrides[e.Name]
		switch {
		case e.Name == config.TopicMaxMessageBytes:
			lowerEntry(e, im.MaxBatchBytes())
		case e.Name == config.MaxDecompressedBytes:
			if most, bounded := im.Config.Ceiling(e.Name); bounded {
				lowerEntry(e, most)
			}
		case e.Name == config.RemoteStorageEnable && IsInternal(name) && name != AuditLog: // coordinators read only local records
			e.Value = new("false")
		case own:
		case e.Name == config.MinInSyncReplicas && im.LowersMinISR(replicas):
			e.Value, e.Source, e.Synonyms = new("1"), config.Default, nil
		case e.Name == config.UncleanElection && len(e.Synonyms) > 0: // a queue does not inherit it, and has none
			value, _ := im.OnController(e.Name)
			e.Value = new(strings.ToLower(strings.TrimSpace(value)))
		}
	}
	return entries
}

func lowerEntry(e *config.Entry, most int64) {
	if n, _ := strconv.ParseInt(*e.Value, 10, 64); n > most {
		e.Value = new(fmt.Sprint(most))
	}
}
