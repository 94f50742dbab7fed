package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ConfigQuery names a resource, and the configs to read, or none for all.
type ConfigQuery = kmsg.DescribeConfigsRequestResource

// ConfigAnswer has the configs of a resource, or why they could not be read.
type ConfigAnswer struct {
	Configs []kmsg.DescribeConfigsResponseResourceConfig
	Err     error
}

// Has reports whether a config has a value, which may be a secret.
func (a ConfigAnswer) Has(name string) bool {
	return a.Value(name) != "" || slices.ContainsFunc(a.Configs, func(c kmsg.DescribeConfigsResponseResourceConfig) bool {
		return c.Name == name && c.IsSensitive && c.Source != kmsg.ConfigSourceDefaultConfig
	})
}

// Value returns "" for a config that is absent or null.
func (a ConfigAnswer) Value(name string) string {
	for _, c := range a.Configs {
		if c.Name == name && c.Value != nil {
			return *c.Value
		}
	}
	return ""
}

// ReadConfigs returns an answer for each of any number of queries. Those that fit into one request are read at the same instant.
func ReadConfigs(ctx context.Context, from kmsg.Requestor, queries ...ConfigQuery) (all []ConfigAnswer, err error) {
	type key struct {
		kind kmsg.ConfigResourceType
		name string
	}
	answers := map[key]ConfigAnswer{}
	err = askInParts(queries, func(q ConfigQuery) string { return q.ResourceName }, func(some []ConfigQuery) error {
		resp, err := (&kmsg.DescribeConfigsRequest{Resources: some}).RequestWith(ctx, from)
		if err != nil {
			return err
		}
		for _, r := range resp.Resources {
			refusal := ResponseError(r.ErrorCode, r.ErrorMessage)
			if tooLarge(refusal) {
				return refusal
			}
			answers[key{r.ResourceType, r.ResourceName}] = ConfigAnswer{r.Configs, refusal}
		}
		return nil
	}, func(q ConfigQuery, err error) { answers[key{q.ResourceType, q.ResourceName}] = ConfigAnswer{Err: err} })
	for _, q := range queries {
		a, answered := answers[key{q.ResourceType, q.ResourceName}]
		if !answered {
			return nil, fmt.Errorf("read configs: %w", cmp.Or(err, fmt.Errorf("the broker's response lacks %s", q.ResourceName)))
		}
		all = append(all, a)
	}
	return all, nil
}

// TopicQueries returns the queries for some configs of each topic.
func TopicQueries(topics []string, configs ...string) (queries []ConfigQuery) {
	for _, topic := range topics {
		queries = append(queries, ConfigQuery{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: configs})
	}
	return queries
}

// TopicConfig returns the value of one config by topic. It is empty for a topic that the broker refuses to describe.
func TopicConfig(ctx context.Context, from kmsg.Requestor, name string, topics []string) (map[string]string, error) {
	answers, err := ReadConfigs(ctx, from, TopicQueries(topics, name)...)
	values := map[string]string{}
	for i, a := range answers {
		values[topics[i]] = a.Value(name)
	}
	return values, err
}

// ConfigResources lists the resources of some types that have configs.
func ConfigResources(ctx context.Context, client *kgo.Client, types ...int8) ([]kmsg.ListConfigResourcesResponseConfigResource, error) {
	resp, err := (&kmsg.ListConfigResourcesRequest{ResourceTypes: types}).RequestWith(ctx, RetryingSeed(client))
	if err != nil {
		return nil, err
	}
	return resp.ConfigResources, kerr.ErrorForCode(resp.ErrorCode)
}
