package controller

import (
	"cmp"
	"errors"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/base/config"
	"millrace/broker/meta"
)

func (a *alteration) applyTopic(rs *Rules, im *meta.Image) (map[string]string, *apiError) {
	next, r := a.merge(im.Overrides(a.resource), func(key string) (string, bool) {
		return inheritedList(im.Config.Table().TopicOption(key), config.TopicEntries(im.Config, im.Overrides(a.resource)))
	}, notListError)
	if r != nil {
		return nil, r
	}
	if a.resource.Name == "" {
		return nil, errorf(kerr.InvalidRequest, "Default topic resources are not allowed.")
	}
	if err := meta.ValidateTopicName(a.resource.Name); err != nil {
		return nil, errorf(kerr.InvalidTopicException, "%v", err)
	}
	change := a.change(im, next)
	r = rs.validateTopic(change)
	return change.Next, r
}

// validateTopic completes and checks the overrides of a new or altered topic.
func (rs *Rules) validateTopic(c *ConfigChange) (r *apiError) {
	if r := cmp.Or(c.check(rs.Complete), c.check(rs.Permit)); r != nil {
		return r
	}
	if c.Next, r = rs.withRequirements(c.Image, c.Name, c.Next); r != nil {
		return r
	}
	for _, name := range rs.NotInternal {
		if _, set := c.Next[name]; set && meta.IsInternal(c.Name) {
			return errorf(kerr.InvalidConfig, "%s cannot be set on the internal topic %s.", name, c.Name)
		}
	}
	if err := config.ValidateTopic(c.Image.Config, c.Next); err != nil {
		return errorf(kerr.InvalidConfig, "%v", err)
	}
	if r := c.check(rs.Validate); r != nil {
		return r
	}
	if c.New {
		r = rs.checkViewConfigs(c.Next) // completeView checks an alteration
	} else if c.Image.Topic(c.Name) == nil {
		r = errorf(kerr.UnknownTopicOrPartition, "The topic '%s' does not exist.", c.Name)
	}
	if r != nil {
		return r
	}
	return c.check(rs.Confirm)
}

func listDefault(o *config.Option) (string, bool) {
	if o == nil || o.Type != config.List {
		return "", false
	}
	return o.Default, true
}

// inheritedList is listDefault with the value that the cluster or the config file gives. Kafka ignores these, so appending "compact"
// to the cleanup.policy of a topic that inherits "compact" turns on deletion there.
func inheritedList(o *config.Option, entries []config.Entry) (string, bool) {
	value, isList := listDefault(o)
	i := slices.IndexFunc(entries, func(e config.Entry) bool { return isList && e.Name == o.Name })
	if i < 0 {
		return value, isList
	}
	for _, s := range entries[i].Synonyms {
		if s.Source != config.DynamicBroker && s.Value != nil { // this node's own override is not for others
			return *s.Value, true
		}
	}
	return value, true
}

// applyBroker alters broker configs. The resource with an empty name is the default for all brokers. Any other name
// must be the ID of a node of the cluster.
func (a *alteration) applyBroker(rs *Rules, im *meta.Image) (map[string]string, *apiError) {
	perBroker := a.resource.Name != ""
	local, node := true, im.NodeID
	if perBroker {
		id, err := strconv.ParseInt(a.resource.Name, 10, 32)
		if err != nil {
			return nil, errorf(kerr.InvalidRequest, "Node id must be an integer, but it is: %s", a.resource.Name)
		}
		switch local = int32(id) == im.NodeID; {
		case local || isNode(im, int32(id)):
		case im.IsSingleNode():
			return nil, errorf(kerr.InvalidRequest, "Unexpected broker id, expected %d, but received %s", im.NodeID, a.resource.Name)
		default:
			return nil, errorf(kerr.BrokerIDNotRegistered, "No node with id %d found.", id)
		}
		node = int32(id)
	}
	current := im.Overrides(a.resource)
	next, r := a.merge(current, func(key string) (string, bool) {
		if key == config.CordonedLogDirs && !local { // this node's config has other paths
			return listDefault(im.Config.Table().BrokerOption(key))
		}
		return inheritedList(im.Config.Table().BrokerOption(key), im.Config.Entries([]string{key}))
	}, func(op configOp) *apiError { return brokerNotListError(im, op) })
	if r != nil {
		return nil, r
	}
	// Validate only the keys that change. Existing keys that another version wrote are kept.
	changed := make(map[string]string)
	for key, value := range next {
		if was, ok := current[key]; !ok || was != value {
			changed[key] = value
		}
	}
	if perBroker && !im.IsSingleNode() {
		for _, key := range sharedConfigs {
			if _, set := changed[key]; set {
				return nil, errorf(kerr.InvalidConfig, "Broker-level %s cannot be altered, because all nodes must agree on it. Alter the cluster-wide default instead.", key)
			}
		}
	}
	if dirs, set := changed[config.CordonedLogDirs]; set && !local {
		if r := checkCordonedDirs(im, node, dirs); r != nil {
			return nil, r
		}
		delete(changed, config.CordonedLogDirs) // this node's config has other paths
	}
	if err := im.Config.ValidateDynamic(changed, perBroker); err != nil {
		return nil, errorf(kerr.InvalidRequest, "%v", err)
	}
	was := im.DynamicConfigs()
	now := was
	if perBroker {
		was.PerBroker = current // this node's static config stands in for that of another
		now.PerBroker = next
	} else {
		now.ClusterDefault = next
	}
	altered, err := im.Config.WithAltered(now, was)
	if err != nil {
		return nil, errorf(kerr.InvalidRequest, "%v", err)
	}
	return next, firstRefusal(rs.Broker, func(rule BrokerRule) error { return rule(a.change(im, next), altered) })
}

func brokerNotListError(im *meta.Image, op configOp) *apiError {
	if im.Config.Table().BrokerOption(op.key) == nil {
		return errorf(kerr.InvalidConfig, "Unknown config name: %s", op.key)
	}
	verb := map[string]string{"APPEND": "append", "SUBTRACT": "subtract"}[op.op.String()]
	return errorf(kerr.InvalidConfig, "Config value %s is not allowed for config key: %s", verb, op.key)
}

func (a *alteration) applyGroup(rs *Rules, im *meta.Image) (map[string]string, *apiError) {
	next, r := a.merge(im.Overrides(a.resource), func(key string) (string, bool) {
		return listDefault(im.Config.Table().GroupOption(key))
	}, notListError)
	if r != nil {
		return nil, r
	}
	if a.resource.Name == "" {
		return nil, errorf(kerr.InvalidRequest, "Default group resources are not allowed.")
	}
	if r := a.change(im, next).check(rs.Group); r != nil {
		return nil, r
	}
	if err := im.Config.ValidateGroup(next); err != nil {
		return nil, errorf(kerr.InvalidConfig, "%v", err)
	}
	return next, nil
}

func (a *alteration) applyClientMetrics(im *meta.Image) (map[string]string, *apiError) {
	next, r := a.merge(im.Overrides(a.resource), func(key string) (string, bool) {
		return listDefault(config.ClientMetricsOption(key))
	}, notListError)
	if r != nil {
		return nil, r
	}
	if a.resource.Name == "" {
		return nil, errorf(kerr.InvalidRequest, "Subscription name can't be empty")
	}
	if _, err := config.ResolveClientMetrics(next); err != nil {
		if errors.As(err, new(config.Refusal)) {
			return nil, errorf(kerr.InvalidRequest, "%v", err)
		}
		return nil, errorf(kerr.InvalidConfig, "%v", err)
	}
	return next, nil
}
