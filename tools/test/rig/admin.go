package rig

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// CreateTopic creates a topic with the default replication factor.
func CreateTopic(ctx context.Context, addr, topic string, partitions int, config map[string]*string) error {
	return WithAdmin(addr, func(adm *kadm.Client) error {
		res, err := adm.CreateTopic(ctx, int32(partitions), -1, config, topic)
		if errors.Is(err, kerr.RequestTimedOut) { // the controller has changed, and may have created the topic
			res, err = adm.CreateTopic(ctx, int32(partitions), -1, config, topic)
			if errors.Is(err, kerr.TopicAlreadyExists) {
				return nil
			}
		}
		if err = errors.Join(err, res.Err); err != nil {
			return fmt.Errorf("create topic %s: %w", topic, err)
		}
		return nil
	})
}

// ConfigureGroup sets configs of a group, and waits until every node has them.
func ConfigureGroup(ctx context.Context, bootstrap string, nodes Nodes, group string, config map[string]string) error {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group}
	for key, value := range config {
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: &value})
	}
	addrs := strings.Split(bootstrap, ",")
	altered, err := Ask[*kmsg.IncrementalAlterConfigsResponse](ctx, addrs[0], &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}})
	if err != nil {
		return err
	}
	if r := altered.Resources[0]; r.ErrorCode != 0 {
		return fmt.Errorf("configure group %s: %w: %s", group, kerr.ErrorForCode(r.ErrorCode), *cmp.Or(r.ErrorMessage, new("")))
	}
	describe := &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: resource.ResourceType, ResourceName: group}}}
	return Eventually(ctx, nodes, func(ctx context.Context) error {
		for _, addr := range addrs {
			described, err := Ask[*kmsg.DescribeConfigsResponse](ctx, addr, describe)
			if err != nil {
				return err
			}
			// The configs change together, so one of them is enough.
			if !slices.ContainsFunc(described.Resources[0].Configs, func(c kmsg.DescribeConfigsResponseResourceConfig) bool {
				return c.Source == kmsg.ConfigSourceGroupConfig
			}) {
				return fmt.Errorf("%s does not have the configs of group %s", addr, group)
			}
		}
		return nil
	})
}

// WithAdmin runs f with a new admin client, so that no state is cached from an earlier broker process.
func WithAdmin(addr string, f func(*kadm.Client) error) error {
	cl, err := kgo.NewClient(ClientOptions(addr)...)
	if err != nil {
		return err
	}
	defer cl.Close()
	return f(kadm.NewClient(cl))
}
