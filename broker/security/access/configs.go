package access

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/broker/base/extension"
	"millrace/broker/meta"
)

// owner returns the resource whose ACLs apply to the configs of r. Any other type than a topic or a group belongs to the
// cluster.
func owner(r meta.Resource) resource {
	switch r.Type {
	case meta.TopicResource:
		return topic(r.Name)
	case meta.GroupResource:
		return group(r.Name)
	}
	return cluster
}

func configResource(t kmsg.ConfigResourceType, name string) meta.Resource {
	return meta.Resource{Type: meta.ResourceType(t), Name: name}
}

// DescribeConfigs needs DescribeConfigs on each topic or group, and on the cluster for any other resource. Describe on a
// topic is enough to ask for only the disclosed configs. Millrace's own requests need what their rows say.
func DescribeConfigs(extensions extension.Table) Rule {
	return rule(func(c caller, req *kmsg.DescribeConfigsRequest) decision { return c.describeConfigs(req, extensions) })
}

func (c caller) describeConfigs(req *kmsg.DescribeConfigsRequest, extensions extension.Table) decision {
	return eachItem(&req.Resources, func(r kmsg.DescribeConfigsRequestResource) *kerr.Error {
		switch needs := extensions[r.ResourceType].Needs; needs.On {
		case kmsg.ACLResourceTypeAny:
			return nil
		case kmsg.ACLResourceTypeCluster:
			return c.need(needs.Operation, cluster)
		case kmsg.ACLResourceTypeTopic:
			name, _, _ := strings.Cut(r.ResourceName, "/")
			return c.need(needs.Operation, topic(name))
		}
		if r.ResourceType == kmsg.ConfigResourceTypeTopic && onlyDisclosed(r.ConfigNames) && c.may(describe, topic(r.ResourceName)) {
			return nil
		}
		return c.need(describeConfigs, owner(configResource(r.ResourceType, r.ResourceName)))
	}, addError)
}

// disclosed lists the topic configs that need only Describe. A producer must be able to learn whether its delay would be ignored,
// and why its records are refused.
var disclosed = []string{"queue.features", config.CopiedByConfig, config.ReadOnlyTopic, config.ReadOnlyBy}

// onlyDisclosed is false for an empty list, which asks for all configs.
func onlyDisclosed(names []string) bool {
	return len(names) > 0 && !slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(disclosed, name) })
}

// ListConfigResources needs DescribeConfigs on the cluster.
var ListConfigResources = onCluster(kmsg.ListConfigResources, describeConfigs, setCode)

// AlterConfigs needs AlterConfigs on each topic or group, and on the cluster for any other resource.
var AlterConfigs = rule(func(c caller, req *kmsg.AlterConfigsRequest) decision {
	checks := c.configChecks()
	return eachItem(&req.Resources, func(r kmsg.AlterConfigsRequestResource) *kerr.Error {
		target := configResource(r.ResourceType, r.ResourceName)
		settings := convert(r.Configs, func(x kmsg.AlterConfigsRequestResourceConfig) Setting { return Setting{x.Name, x.Value} })
		return c.needAlterConfigs(target, changesOf(c.image().Overrides(target), settings), checks)
	}, func(resp *kmsg.AlterConfigsResponse, r kmsg.AlterConfigsRequestResource, code int16) {
		resp.Resources = append(resp.Resources, kmsg.AlterConfigsResponseResource{
			ResourceType: r.ResourceType, ResourceName: r.ResourceName, ErrorCode: code, ErrorMessage: checks.message(code),
		})
	})
})

// IncrementalAlterConfigs needs the same as AlterConfigs.
var IncrementalAlterConfigs = rule(func(c caller, req *kmsg.IncrementalAlterConfigsRequest) decision {
	checks := c.configChecks()
	return eachItem(&req.Resources, func(r kmsg.IncrementalAlterConfigsRequestResource) *kerr.Error {
		changes := convert(r.Configs, func(x kmsg.IncrementalAlterConfigsRequestResourceConfig) Setting {
			if x.Op == kmsg.IncrementalAlterConfigOpDelete || x.Op == kmsg.IncrementalAlterConfigOpSubtract {
				return Setting{Key: x.Name}
			}
			return Setting{x.Name, x.Value}
		})
		return c.needAlterConfigs(configResource(r.ResourceType, r.ResourceName), changes, checks)
	}, func(resp *kmsg.IncrementalAlterConfigsResponse, r kmsg.IncrementalAlterConfigsRequestResource, code int16) {
		resp.Resources = append(resp.Resources, kmsg.IncrementalAlterConfigsResponseResource{
			ResourceType: r.ResourceType, ResourceName: r.ResourceName, ErrorCode: code, ErrorMessage: checks.message(code),
		})
	})
})

// Setting is a change of one config. A nil Value adds nothing, but may remove something.
type Setting struct {
	Key   string
	Value *string
}

// Text returns the value, or "" for nil.
func (s Setting) Text() string { return orEmpty(s.Value) }

// changesOf returns the settings that differ from the current overrides which they replace, and the removed keys.
func changesOf(current map[string]string, settings []Setting) (changes []Setting) {
	kept := map[string]bool{}
	for _, s := range settings {
		kept[s.Key] = true
		if was, ok := current[s.Key]; !ok || s.Value == nil || *s.Value != was {
			changes = append(changes, s)
		}
	}
	for key := range current {
		if !kept[key] {
			changes = append(changes, Setting{Key: key})
		}
	}
	return changes
}

func (c caller) needAlterConfigs(r meta.Resource, changes []Setting, checks configChecks) *kerr.Error {
	if err := c.need(alterConfigs, owner(r)); err != nil {
		return err
	}
	switch r.Type {
	case meta.TopicResource:
		return checks.need(r, c.image().Topic(r.Name), changes)
	case meta.GroupResource:
		if err := c.needForDiscarding(r.Name, changes); err != nil {
			return err
		}
		if err := checks.need(r, nil, changes); err != nil {
			return err
		}
		return c.needForGroupConfigs(r, changes)
	case meta.BrokerResource:
		return c.needForBrokerConfigs(changes)
	}
	return nil
}
