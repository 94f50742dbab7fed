package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/tools/client/configtable"
)

// Scope is the owner of configs: a topic, a group, one broker, or all brokers if no field is set. A group has configs
// even before it exists.
type Scope struct {
	Topic  string
	Group  string
	Broker string // a node ID
	// ClientMetrics names a subscription to the metrics of clients. It exists while it has a config.
	ClientMetrics string
	logger        string // a node ID; the only config is config.RootLogger
}

// configOwner is a Scope as requests and messages name it.
type configOwner struct {
	kind               kmsg.ConfigResourceType
	name, noun, source string
	option             func(name string) *config.Option
}

func (s Scope) owner() configOwner {
	switch {
	case s.Topic != "":
		return configOwner{kmsg.ConfigResourceTypeTopic, s.Topic, "topic", SourceTopic, configtable.All().TopicOption}
	case s.Group != "":
		return configOwner{kmsg.ConfigResourceTypeGroupConfig, s.Group, "group", SourceGroup, configtable.All().GroupOption}
	case s.ClientMetrics != "":
		return configOwner{kmsg.ConfigResourceTypeClientMetrics, s.ClientMetrics, "client metrics", SourceClientMetrics,
			config.ClientMetricsOption}
	case s.logger != "":
		return configOwner{kmsg.ConfigResourceTypeBrokerLogger, s.logger, "the logger of node", SourceNode, func(string) *config.Option { return nil }}
	case s.Broker != "":
		return configOwner{kmsg.ConfigResourceTypeBroker, s.Broker, "broker", SourceNode, configtable.All().BrokerOption}
	}
	return configOwner{kmsg.ConfigResourceTypeBroker, "", "broker", SourceCluster, configtable.All().BrokerOption}
}

func (s Scope) String() string {
	if o := s.owner(); o.name != "" {
		return o.noun + " " + o.name
	}
	return "all brokers"
}

// Source returns the source of the configs that are set on the scope itself.
func (s Scope) Source() string { return s.owner().source }

// Option returns what this build knows about a config, or nil. The broker may know other configs.
func (s Scope) Option(name string) *config.Option { return s.owner().option(name) }

// Hidden replaces a password.
const Hidden = "(hidden)"

// WithUnit returns a value as it is shown to people.
func (s Scope) WithUnit(name, value string) string {
	switch o := s.Option(name); {
	case o == nil:
		return value
	case o.Sensitive():
		return Hidden
	default:
		return o.WithUnit(value)
	}
}

// ConfigChange sets a config, or returns it to its default if Value is nil.
type ConfigChange struct {
	Name  string
	Value *string
}

// ParseChanges parses assignments of the form KEY=VALUE. It converts units to plain numbers, which is all that brokers
// accept.
func (s Scope) ParseChanges(set, unset []string) (changes []ConfigChange, err error) {
	for _, assignment := range set {
		name, value, ok := strings.Cut(assignment, "=")
		if !ok {
			return nil, fmt.Errorf("%q has no value; write %s=VALUE", assignment, assignment)
		}
		if o := s.Option(name); o != nil {
			if value, err = o.WithoutUnit(value); err != nil {
				return nil, err
			}
		}
		changes = append(changes, ConfigChange{name, &value})
	}
	for _, name := range unset {
		changes = append(changes, ConfigChange{Name: name})
	}
	return changes, nil
}

// Config is the value in effect of one config.
type Config struct {
	Name   string  `json:"name"`
	Value  *string `json:"value"`
	Source string  `json:"source"`
	Text   string  `json:"-"` // Value with a unit, or Hidden
	// Synonyms has the value at each source, including those that another source overrides.
	Synonyms []kmsg.DescribeConfigsResponseResourceConfigConfigSynonym `json:"-"`
}

// The sources of a value, in the order of their precedence.
const (
	SourceTopic         = "topic"
	SourceGroup         = "group"
	SourceClientMetrics = "client-metrics"
	SourceNode          = "node"
	SourceCluster       = "cluster"
	SourceStatic        = "static"
	SourceDefault       = "default"
)

var sourceNames = map[kmsg.ConfigSource]string{
	kmsg.ConfigSourceDynamicTopicConfig:         SourceTopic,
	kmsg.ConfigSourceGroupConfig:                SourceGroup,
	kmsg.ConfigSourceClientMetricsConfig:        SourceClientMetrics,
	kmsg.ConfigSourceDynamicBrokerConfig:        SourceNode,
	kmsg.ConfigSourceDynamicDefaultBrokerConfig: SourceCluster,
	kmsg.ConfigSourceStaticBrokerConfig:         SourceStatic,
	kmsg.ConfigSourceDefaultConfig:              SourceDefault,
}

var errNotOneResource = errors.New("the broker's response is not about one resource")

// Configs returns all configs of a scope, sorted by name. For all brokers, they are those of the first live broker.
func (c *Client) Configs(ctx context.Context, scope Scope) (configs []Config, err error) {
	var described []kmsg.DescribeConfigsResponseResourceConfig
	err = c.Retry(ctx, func() (err error) {
		asked := scope
		if scope.owner().kind == kmsg.ConfigResourceTypeBroker && !c.atController {
			if asked.Broker, err = c.liveBroker(ctx, scope.Broker); err != nil {
				return err
			}
		}
		if described, err = describeConfigs(ctx, c.configRequestor(), asked); err != nil {
			return fmt.Errorf("read the configs of %s: %w", scope, err)
		}
		return nil
	})
	for _, d := range described {
		v := Config{d.Name, d.Value, sourceNames[d.Source], scope.WithUnit(d.Name, *cmp.Or(d.Value, new(""))), d.ConfigSynonyms}
		if d.IsSensitive {
			v.Text = Hidden
		}
		configs = append(configs, v)
	}
	slices.SortFunc(configs, func(a, b Config) int { return strings.Compare(a.Name, b.Name) })
	return configs, err
}

func (c *Client) configRequestor() kmsg.Requestor {
	if c.atController {
		return Seed(c.kafka)
	}
	return c.kafka
}

func describeConfigs(ctx context.Context, to kmsg.Requestor, scope Scope, names ...string) ([]kmsg.DescribeConfigsResponseResourceConfig, error) {
	owner := scope.owner()
	req := &kmsg.DescribeConfigsRequest{IncludeSynonyms: true}
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: owner.kind, ResourceName: owner.name, ConfigNames: names}}
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return nil, err
	}
	if len(resp.Resources) != 1 {
		return nil, errNotOneResource
	}
	return resp.Resources[0].Configs, ResponseError(resp.Resources[0].ErrorCode, resp.Resources[0].ErrorMessage)
}

// liveBroker returns wanted if that broker is live, or the lowest live ID if wanted is empty.
func (c *Client) liveBroker(ctx context.Context, wanted string) (string, error) {
	live, err := BrokerIDs(ctx, c.kafka)
	if err != nil {
		return "", fmt.Errorf("list brokers: %w", err)
	}
	var ids []string
	for _, id := range live {
		ids = append(ids, strconv.Itoa(int(id)))
	}
	if i := slices.IndexFunc(ids, func(id string) bool { return wanted == "" || wanted == id }); i >= 0 {
		return ids[i], nil
	}
	return "", fmt.Errorf("no live broker has the ID %q; use one of %s", wanted, strings.Join(ids, ","))
}

// AlterConfigs applies all changes or none. Kafka stores a broker config of any name, so the caller checks the names.
func (c *Client) AlterConfigs(ctx context.Context, scope Scope, changes []ConfigChange, dryRun bool) error {
	return c.AlterScopes(ctx, dryRun, Alteration{scope, changes})
}

// HasTopicConfig reports whether a change sets a topic config that the server knows. It may have a feature that this program lacks.
func (c *Client) HasTopicConfig(ctx context.Context, scope Scope, change ConfigChange) bool {
	if scope.Topic == "" || change.Value == nil {
		return false
	}
	err := c.AlterConfigs(ctx, scope, []ConfigChange{change}, true)
	return err == nil || errors.Is(err, kerr.InvalidConfig) && !strings.Contains(err.Error(), "Unknown topic config")
}

// Alteration is the changes to the configs of one scope.
type Alteration struct {
	Scope   Scope
	Changes []ConfigChange
}

// AlterScopes is AlterConfigs for several scopes in one request. The controller stores those that it accepts together, even if
// it refuses another one.
func (c *Client) AlterScopes(ctx context.Context, dryRun bool, alterations ...Alteration) error {
	req := &kmsg.IncrementalAlterConfigsRequest{ValidateOnly: dryRun}
	for _, a := range alterations {
		req.Resources = append(req.Resources, a.resource())
	}
	resp, err := req.RequestWith(ctx, c.configRequestor())
	for _, a := range alterations {
		if err == nil {
			err = a.result(resp)
		}
		if err != nil {
			return fmt.Errorf("change the configs of %s: %w", a.Scope, err)
		}
	}
	for _, a := range alterations {
		ofOneNode := a.Scope.Broker != "" || a.Scope.logger != "" // these configs are changed and read at that node
		if !dryRun && !c.atController && len(a.Changes) > 0 && !ofOneNode {
			c.awaitConfig(ctx, a.Scope, a.Changes[0])
		}
	}
	return nil
}

func (a Alteration) resource() (resource kmsg.IncrementalAlterConfigsRequestResource) {
	resource.ResourceType, resource.ResourceName = a.Scope.owner().kind, a.Scope.owner().name
	for _, change := range a.Changes {
		op := kmsg.IncrementalAlterConfigOpSet
		if change.Value == nil {
			op = kmsg.IncrementalAlterConfigOpDelete
		}
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: change.Name, Op: op, Value: change.Value})
	}
	return resource
}

func (a Alteration) result(resp *kmsg.IncrementalAlterConfigsResponse) error {
	owner := a.Scope.owner()
	for _, r := range resp.Resources {
		if r.ResourceType == owner.kind && r.ResourceName == owner.name {
			return ResponseError(r.ErrorCode, r.ErrorMessage)
		}
	}
	return errNotOneResource
}

func (c *Client) awaitConfig(ctx context.Context, scope Scope, change ConfigChange) {
	// A broker may show a value in another spelling, such as a list without spaces.
	parse := func(value *string) string {
		if o := scope.Option(change.Name); o != nil && value != nil {
			if parsed, err := o.Parse(*value); err == nil {
				return fmt.Sprint(parsed)
			}
		}
		return *cmp.Or(value, new(""))
	}
	c.awaitBrokers(ctx, func(ctx context.Context, broker kmsg.Requestor) (bool, error) {
		described, err := describeConfigs(ctx, broker, scope, change.Name)
		i := slices.IndexFunc(described, func(d kmsg.DescribeConfigsResponseResourceConfig) bool {
			return d.Name == change.Name && sourceNames[d.Source] == scope.Source()
		})
		if i < 0 || change.Value == nil {
			return i < 0 && change.Value == nil, err
		}
		return described[i].IsSensitive || parse(described[i].Value) == parse(change.Value), err
	})
}
