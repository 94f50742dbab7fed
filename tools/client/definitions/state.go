package definitions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/broker/base/naming"
	"millrace/tools/client/admin"
	"millrace/tools/client/queues"
)

const (
	takesLetters      = "errors.deadletterqueue.group.enable"
	letterTopicConfig = "errors.deadletterqueue.topic.name"
	prefixConfig      = "errors.deadletterqueue.topic.name.prefix"
	createsLetters    = "errors.deadletterqueue.auto.create.topics.enable"

	namesPerRequest = 200
)

// stored is the configs of a topic, a group or the cluster.
type stored struct {
	own       map[string]string // without secrets and stateConfigs
	effective map[string]string
	denied    error // why they could not be read
}

type storedTopic struct {
	stored
	partitions, replicas int64
	operations           int32 // that the caller may do, as bits
}

// state is the part of a cluster that has been read. It asks the first seed, which has seen the changes of earlier runs.
type state struct {
	ctx    context.Context
	client *kgo.Client
	manage *admin.Client

	topics map[string]*storedTopic // without those that do not exist
	groups map[string]stored
	// defaults are the brokers' configs once the planned change of the cluster is made. It is nil until they are needed.
	defaults *config.Described
}

func newState(ctx context.Context, client *kgo.Client, manage *admin.Client) *state {
	return &state{ctx, client, manage, map[string]*storedTopic{}, map[string]stored{}, nil}
}

// readAll reads every topic, and every group that has configs. Metadata would leave out the topics that the caller may not see.
func (s *state) readAll() error {
	listed, err := admin.ConfigResources(s.ctx, s.client, int8(kmsg.ConfigResourceTypeTopic), int8(kmsg.ConfigResourceTypeGroupConfig))
	if err != nil {
		return fmt.Errorf("list all topics and groups, which needs describe-configs on the cluster: %w", err)
	}
	var topics, groups []string
	for _, r := range listed {
		if r.Type == int8(kmsg.ConfigResourceTypeGroupConfig) {
			groups = append(groups, r.Name)
		} else if naming.IsUserTopic(r.Name) {
			topics = append(topics, r.Name)
		}
	}
	return cmp.Or(s.readTopics(topics), s.readGroups(groups))
}

// denial returns an error if a topic or a group could not be read.
func (s *state) denial() error {
	for _, name := range sorted(s.topics) {
		if err := s.topics[name].denied; err != nil {
			return fmt.Errorf("read topic %s, which needs describe and describe-configs on it: %w", name, err)
		}
	}
	for _, name := range sorted(s.groups) {
		if err := s.groups[name].denied; err != nil {
			return fmt.Errorf("read group %s, which needs describe-configs on it: %w", name, err)
		}
	}
	return nil
}

func (s *state) metadata(topics []string) (all []kmsg.MetadataResponseTopic, err error) {
	for some := range slices.Chunk(topics, namesPerRequest) {
		req := &kmsg.MetadataRequest{IncludeTopicAuthorizedOperations: true}
		for _, name := range some {
			req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
		}
		resp, err := req.RequestWith(s.ctx, admin.RetryingSeed(s.client))
		if err != nil {
			return nil, fmt.Errorf("look up topics: %w", err)
		}
		all = append(all, resp.Topics...)
	}
	return all, nil
}

func (s *state) readTopics(names []string) error {
	names = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(names))), func(name string) bool { return s.topics[name] != nil })
	described, err := s.metadata(names)
	if err != nil {
		return err
	}
	configs, err := s.describe(kmsg.ConfigResourceTypeTopic, kmsg.ConfigSourceDynamicTopicConfig, names)
	for _, d := range described {
		name := *cmp.Or(d.Topic, new(""))
		justDeleted := errors.Is(configs[name].denied, kerr.UnknownTopicOrPartition)
		if justDeleted || d.ErrorCode == kerr.UnknownTopicOrPartition.Code || d.ErrorCode == kerr.InvalidTopicException.Code {
			continue
		}
		t := &storedTopic{stored: configs[name], partitions: int64(len(d.Partitions)), operations: d.AuthorizedOperations}
		t.replicas = int64(admin.Topic{Partitions: d.Partitions}.Replicas())
		if t.partitions == 0 {
			t.denied = cmp.Or(kerr.ErrorForCode(d.ErrorCode), t.denied)
		}
		s.topics[name] = t
	}
	return err
}

func (s *state) readGroups(names []string) error {
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	groups, err := s.describe(kmsg.ConfigResourceTypeGroupConfig, kmsg.ConfigSourceGroupConfig, names)
	maps.Copy(s.groups, groups)
	return err
}

// readCluster returns the configs of all brokers. The effective values are those of one broker.
func (s *state) readCluster() (stored, error) {
	found, err := s.describe(kmsg.ConfigResourceTypeBroker, kmsg.ConfigSourceDynamicDefaultBrokerConfig, []string{""})
	c := found[""]
	if err = cmp.Or(err, c.denied); err != nil {
		return c, fmt.Errorf("read the cluster's configs, which needs describe-configs on it: %w", err)
	}
	all, err := s.manage.Configs(s.ctx, admin.Scope{})
	for _, one := range all {
		c.effective[one.Name] = *cmp.Or(one.Value, new(""))
	}
	return c, err
}

// withSynonyms sends DescribeConfigs, and asks for the synonyms too.
type withSynonyms struct{ kmsg.Requestor }

func (s withSynonyms) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	req.(*kmsg.DescribeConfigsRequest).IncludeSynonyms = true
	return s.Requestor.Request(ctx, req)
}

func (s *state) describe(kind kmsg.ConfigResourceType, own kmsg.ConfigSource, names []string) (map[string]stored, error) {
	all := map[string]stored{}
	for some := range slices.Chunk(names, namesPerRequest) { // the synonyms take much memory
		var queries []admin.ConfigQuery
		for _, name := range some {
			queries = append(queries, admin.ConfigQuery{ResourceType: kind, ResourceName: name})
		}
		answers, err := admin.ReadConfigs(s.ctx, withSynonyms{admin.RetryingSeed(s.client)}, queries...)
		if err != nil {
			return nil, err
		}
		for i, a := range answers {
			all[some[i]] = storedOf(a, own)
		}
	}
	return all, nil
}

func storedOf(a admin.ConfigAnswer, own kmsg.ConfigSource) stored {
	c := stored{map[string]string{}, map[string]string{}, a.Err}
	for _, d := range a.Configs {
		if d.Value == nil || d.IsSensitive {
			continue
		}
		if set := d.ConfigSynonyms; d.Source == own && len(set) > 0 && set[0].Value != nil {
			d.Value = set[0].Value // the brokers' memory may lower the value in effect
		}
		c.effective[d.Name] = *d.Value
		reserved := d.Name == config.ViewSource && *d.Value == "" // the controller marks a topic that may become a view
		if d.Source == own && !reserved && !slices.Contains(stateConfigs, d.Name) {
			c.own[d.Name] = *d.Value
		}
	}
	return c
}

func isTrue(value string) bool { return strings.EqualFold(strings.TrimSpace(value), "true") }

func (t *storedTopic) mirror() string { return t.effective[config.CopiedByConfig] }

func (t *storedTopic) isCompacted() bool {
	return slices.Contains(config.ListItems(t.effective["cleanup.policy"]), "compact")
}

func (t *storedTopic) number(name string) int64 {
	n, _ := strconv.ParseInt(t.effective[name], 10, 64) // the broker has formatted it
	return n
}

func (s *state) isQueue(name string) bool {
	return s.topics[name] != nil && queues.IsQueue(name, s.topics[name].own)
}

// regularQueue returns the settings of a queue that queues.Create would make in just this form.
func (s *state) regularQueue(name, prefix string) (queues.Settings, bool) {
	t, letters := s.topics[name], s.topics[prefix+name]
	if t == nil || letters == nil || t.mirror()+letters.mirror() != "" || letters.partitions != 1 || letters.replicas != t.replicas {
		return queues.Settings{}, false
	}
	settings, ok := queues.SettingsOf(name, t.own, s.groups[name].own)
	settings.Partitions, settings.Replicas = t.partitions, t.replicas
	ok = ok && !strings.HasPrefix(name, "__") && !naming.IsRedriveGroup(name)
	for _, f := range queues.Fields { // the configs allow values that the flags cannot express
		read := settings
		ok = ok && f.Set(&read, f.Text(settings)) == nil && read == settings
	}
	has := func(own, wanted map[string]string) bool {
		return !slices.ContainsFunc(sorted(wanted), func(key string) bool { return own[key] != wanted[key] })
	}
	l := settings.Layout(name, prefix+name)
	return settings, ok && settings.Check() == nil && has(t.own, l.Topic) && has(s.groups[name].own, l.Group) && has(letters.own, l.Letters)
}

// without returns the configs whose keys reserved does not have.
func without(own, reserved map[string]string) map[string]string {
	own = maps.Clone(own)
	for key := range reserved {
		delete(own, key)
	}
	return own
}
