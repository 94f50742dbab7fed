package meta

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"millrace/broker/base/config"
)

// brokerSettings holds BrokerInfo.Settings of the brokers and voters of a cluster, under the keys ID/CONFIG. Type 0 is Kafka's
// UNKNOWN, which no client can read or alter.
var brokerSettings = Resource{Name: "broker-settings"}

func settingKey(broker int32, key string) string { return strconv.Itoa(int(broker)) + "/" + key }

// BrokerSetting returns a config from the file of a registered broker or a voter; see config.Broker.SettingsForController.
// A single node has none.
func (im *Image) BrokerSetting(broker int32, key string) (value string, set bool) {
	value, set = im.Overrides(brokerSettings)[settingKey(broker, key)]
	return value, set
}

// NodeIDs returns the registered brokers and the voters, in ascending order.
func (im *Image) NodeIDs() (ids []int32) {
	for _, b := range im.Brokers {
		ids = append(ids, b.ID)
	}
	for _, v := range im.Voters() {
		ids = append(ids, int32(v.ID))
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// SettingChanges returns the changes that replace the settings of a node, and drop those of nodes that have left.
func (im *Image) SettingChanges(broker int32, settings map[string]string) (changes []Change) {
	stored, nodes := im.Overrides(brokerSettings), im.NodeIDs()
	for _, k := range slices.Sorted(maps.Keys(stored)) {
		number, key, _ := strings.Cut(k, "/")
		id, _ := strconv.ParseInt(number, 10, 32) // written by settingKey
		_, kept := settings[key]
		if int32(id) == broker && !kept || int32(id) != broker && !slices.Contains(nodes, int32(id)) {
			changes = append(changes, &ConfigRecord{Resource: brokerSettings, Key: k})
		}
	}
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		if old, set := im.BrokerSetting(broker, key); !set || old != settings[key] {
			changes = append(changes, &ConfigRecord{Resource: brokerSettings, Key: settingKey(broker, key), Value: new(settings[key])})
		}
	}
	return changes
}

// EnforcesACLs reports whether the cluster has ACLs, or a broker with an authorizer.
func (im *Image) EnforcesACLs() bool {
	return im.ACLs().Len() > 0 || slices.ContainsFunc(im.Brokers, func(n Node) bool {
		class, _ := im.BrokerSetting(n.ID, config.AuthorizerClass)
		return class != ""
	})
}

func isOnlyCleanElections(storedKey string) bool {
	return strings.HasSuffix(storedKey, "/"+config.OnlyCleanElectionsSetting)
}

// OverrulesUncleanElection reports whether this node's file enables unclean elections, but that of a controller does not.
// Whether records may be lost must not depend on which controller is active.
func (im *Image) OverrulesUncleanElection() bool {
	value, source, _ := im.Config.Value(config.UncleanElection)
	return source == config.StaticBroker && strings.EqualFold(strings.TrimSpace(value), "true") && im.hasOnlyCleanElections()
}

func (im *Image) hasOnlyCleanElections() bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(im.Overrides(brokerSettings))), isOnlyCleanElections)
}

func (im *Image) resolveUncleanElection(c *config.Topic, overrides map[string]string) {
	if _, own := overrides[config.UncleanElection]; c.UncleanLeaderElection && !own {
		c.UncleanLeaderElection = !im.OverrulesUncleanElection()
	}
}
