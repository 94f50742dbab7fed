package admin

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/broker/base/cost"
	"millrace/broker/meta"
	"millrace/net/server"
	"millrace/net/wire"
)

// fewResources is the most resources of a request that need not wait for the user's other large responses. All configs of
// a resource are collected, even if the response has only one of them.
const fewResources = 8

// DescribeConfigs handles the DescribeConfigs request (key 32, versions 1-4).
func (a *Admin) DescribeConfigs(c server.Client, req *kmsg.DescribeConfigsRequest) *kmsg.DescribeConfigsResponse {
	im := a.image()
	resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
	type resource struct {
		kind kmsg.ConfigResourceType
		name string
	}
	mayDescribe := wire.LimitRepeats[resource]()
	var recent recentConfigs
	ticket := cost.TicketOf(c.Context())
	if len(req.Resources) > fewResources && !ticket.Reserve() {
		return resp
	}
	for i := range req.Resources {
		r := &req.Resources[i]
		if !mayDescribe(resource{r.ResourceType, r.ResourceName}) {
			continue
		}
		out := kmsg.DescribeConfigsResponseResource{ResourceType: r.ResourceType, ResourceName: r.ResourceName}
		out.ErrorMessage = new("")
		topic, add := shareableTopic(im, r), ticket.AddShared
		out.Configs = recent.find(topic)
		if out.Configs == nil {
			a.fillConfigs(&out, im, req, r)
			recent.add(topic, out.Configs)
			add = ticket.Add
		}
		if !add(&out) {
			break
		}
		resp.Resources = append(resp.Resources, out)
	}
	return resp
}

// fillConfigs sets the configs or the error of the answer to r.
func (a *Admin) fillConfigs(
	out *kmsg.DescribeConfigsResponseResource, im *meta.Image, req *kmsg.DescribeConfigsRequest, r *kmsg.DescribeConfigsRequestResource,
) {
	entries, failure, message := a.describe(im, r)
	if failure != nil {
		out.ErrorCode, out.ErrorMessage = failure.Code, &message
	}
	if len(r.ConfigNames) == 0 {
		out.Configs = slices.Grow(out.Configs, len(entries))
	}
	for _, e := range entries {
		if len(r.ConfigNames) == 0 || slices.Contains(r.ConfigNames, e.Name) {
			out.Configs = append(out.Configs, configEntry(e, req))
		}
	}
}

// maxRecentConfigs is the number of different sets of overrides that a response remembers.
const maxRecentConfigs = 32

// recentConfigs lets the topics of a response that have equal overrides share one list of configs. Tools ask for all
// topics at once, and most topics are alike. Its methods ignore a nil topic.
type recentConfigs []topicConfigs

type topicConfigs struct {
	overrides map[string]string
	replicas  int
	configs   []kmsg.DescribeConfigsResponseResourceConfig
}

// shareableTopic returns the topic that r names if the answer depends only on its overrides and its replicas, or else nil.
func shareableTopic(im *meta.Image, r *kmsg.DescribeConfigsRequestResource) *meta.Topic {
	if r.ResourceType != kmsg.ConfigResourceTypeTopic || len(r.ConfigNames) > 0 || meta.Requirements(im.Config, r.ResourceName) != nil {
		return nil
	}
	return im.Topic(r.ResourceName)
}

func (rc recentConfigs) find(t *meta.Topic) []kmsg.DescribeConfigsResponseResourceConfig {
	for _, c := range rc {
		if t != nil && maps.Equal(c.overrides, t.Overrides) && c.replicas == t.ReplicationFactor() {
			return c.configs
		}
	}
	return nil
}

func (rc *recentConfigs) add(t *meta.Topic, configs []kmsg.DescribeConfigsResponseResourceConfig) {
	if t == nil {
		return
	}
	if len(*rc) == maxRecentConfigs {
		*rc = slices.Delete(*rc, 0, 1)
	}
	*rc = append(*rc, topicConfigs{t.Overrides, t.ReplicationFactor(), configs})
}

// describe returns the configs of a resource, or an error and its message.
func (a *Admin) describe(im *meta.Image, r *kmsg.DescribeConfigsRequestResource) ([]config.Entry, *kerr.Error, string) {
	switch meta.ResourceType(r.ResourceType) {
	case meta.TopicResource:
		if err := meta.ValidateTopicName(r.ResourceName); err != nil {
			return nil, kerr.InvalidTopicException, err.Error()
		}
		t := im.Topic(r.ResourceName)
		if t == nil {
			return nil, kerr.UnknownTopicOrPartition, ""
		}
		return im.TopicEntries(t.Name, t.Overrides, t.ReplicationFactor()), nil, ""
	case meta.BrokerResource:
		if r.ResourceName == "" {
			return im.Config.Table().ClusterDefaultEntries(im.DynamicConfigs().ClusterDefault), nil, ""
		}
		if message := notThisBroker(im, r.ResourceName, " or empty string,"); message != "" {
			return nil, kerr.InvalidRequest, message
		}
		entries := withStored(im.BrokerEntries(), im.DynamicConfigs().PerBroker)
		if slices.Contains(r.ConfigNames, config.UnauthenticatedKey) {
			entries = append(entries, im.Config.UnauthenticatedEntry())
		}
		return entries, nil, ""
	case meta.BrokerLoggerResource:
		if r.ResourceName == "" {
			return nil, kerr.InvalidRequest, "Broker id must not be empty"
		}
		if message := notThisBroker(im, r.ResourceName, ""); message != "" {
			return nil, kerr.InvalidRequest, message
		}
		return []config.Entry{{Name: config.RootLogger, Value: new(logLevelName(a.logLevel.Level())), Source: config.DynamicBrokerLogger}}, nil, ""
	case meta.GroupResource:
		if r.ResourceName == "" {
			return nil, kerr.InvalidRequest, "Group name must not be empty"
		}
		return config.GroupEntries(im.Config, im.Overrides(meta.Resource{Type: meta.GroupResource, Name: r.ResourceName})), nil, ""
	case meta.ClientMetricsResource:
		if r.ResourceName == "" {
			return nil, kerr.InvalidRequest, "Client metrics subscription name must not be empty"
		}
		return config.ClientMetricsEntries(im.Overrides(meta.Resource{Type: meta.ClientMetricsResource, Name: r.ResourceName})), nil, ""
	}
	return nil, kerr.InvalidRequest, fmt.Sprintf("Unsupported resource type: %d", int8(r.ResourceType))
}

// withStored adds the broker's stored overrides that have no effect because they are invalid. Tools can delete only the
// configs that they see. The stored value is the first synonym, and the entry keeps the value in effect.
func withStored(entries []config.Entry, stored map[string]string) []config.Entry {
	for i := range entries {
		e := &entries[i]
		if v, ok := stored[e.Name]; ok && e.Source != config.DynamicBroker && !e.Sensitive {
			e.Source = config.DynamicBroker
			e.Synonyms = append([]config.SynonymEntry{{Name: e.Name, Value: &v, Source: config.DynamicBroker}}, e.Synonyms...)
		}
	}
	return entries
}

func notThisBroker(im *meta.Image, name, or string) string {
	id, err := strconv.ParseInt(name, 10, 32)
	switch {
	case err != nil:
		return fmt.Sprintf("Broker id must be an integer, but it is: %s", name)
	case int32(id) != im.NodeID:
		return fmt.Sprintf("Unexpected broker id, expected %d%s but received %s", im.NodeID, or, name)
	}
	return ""
}

func configEntry(e config.Entry, req *kmsg.DescribeConfigsRequest) kmsg.DescribeConfigsResponseResourceConfig {
	out := kmsg.NewDescribeConfigsResponseResourceConfig()
	out.Name, out.Value, out.ReadOnly, out.IsSensitive = e.Name, e.Value, e.ReadOnly, e.Sensitive
	out.Source, out.ConfigType = kmsg.ConfigSource(e.Source), kmsg.ConfigType(e.Type)
	out.IsDefault = e.Source == config.Default
	if req.IncludeSynonyms {
		for _, s := range e.Synonyms {
			synonym := kmsg.NewDescribeConfigsResponseResourceConfigConfigSynonym()
			synonym.Name, synonym.Value, synonym.Source = s.Name, s.Value, kmsg.ConfigSource(s.Source)
			out.ConfigSynonyms = append(out.ConfigSynonyms, synonym)
		}
	}
	if req.IncludeDocumentation {
		out.Documentation = new(e.Doc) // a pointer into e would keep all of it
	}
	return out
}
