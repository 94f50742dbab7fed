package audit

import (
	"iter"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/broker/meta"
)

type configChange struct {
	op    kmsg.IncrementalAlterConfigOp
	key   string
	value *string
}

// configChanges are the changes to the configs of one resource.
type configChanges []configChange

// showsValue reports whether the value of a config belongs in an event. A refused value may be a secret under the wrong
// key, and so may that of an unknown key if the outcome is open.
func showsValue(table *config.Table, of kmsg.ConfigResourceType, key string, code int16) bool {
	known := table.TopicOption(key) != nil || table.GroupOption(key) != nil || !meta.IsSecretConfig(table, meta.BrokerResource, key)
	return !meta.IsSecretConfig(table, meta.ResourceType(of), key) && (code == 0 || known && tookEffect(code))
}

func (changes configChanges) result(table *config.Table, of kmsg.ConfigResourceType, name string, code int16) Resource {
	if !tookEffect(code) {
		changes = changes[:min(len(changes), maxListed)]
	}
	var detail strings.Builder
	for i, c := range changes {
		if i > 0 {
			detail.WriteString(separator)
		}
		detail.WriteString(c.op.String() + " " + c.key)
		if c.value != nil && showsValue(table, of, c.key, code) {
			detail.WriteString("=" + *c.value)
		}
	}
	return Resource{of.String(), name, detail.String(), outcome(code)}
}

// take returns the changes of a resource only once, because a request can repeat the resource in a few bytes.
func take[K comparable](changes map[K]configChanges, resource K) configChanges {
	defer delete(changes, resource)
	return changes[resource]
}

// changedFirst yields the results that took effect, and then the others. A refused repetition of a resource then cannot
// take its changes.
func changedFirst[R any](results []R, code func(R) int16) iter.Seq[R] {
	return func(yield func(R) bool) {
		for _, changed := range []bool{true, false} {
			for _, r := range results {
				if tookEffect(code(r)) == changed && !yield(r) {
					return
				}
			}
		}
	}
}

type configResource struct {
	of   kmsg.ConfigResourceType
	name string
}

func alterConfigs(table *config.Table, req *kmsg.AlterConfigsRequest, resp *kmsg.AlterConfigsResponse, add func(Resource)) {
	changes := make(map[configResource]configChanges)
	for _, r := range req.Resources {
		key := configResource{r.ResourceType, r.ResourceName}
		for _, c := range r.Configs {
			changes[key] = append(changes[key], configChange{kmsg.IncrementalAlterConfigOpSet, c.Name, c.Value})
		}
	}
	for r := range changedFirst(resp.Resources, func(r kmsg.AlterConfigsResponseResource) int16 { return r.ErrorCode }) {
		add(take(changes, configResource{r.ResourceType, r.ResourceName}).result(table, r.ResourceType, r.ResourceName, r.ErrorCode))
	}
}

func incrementalAlterConfigs(
	table *config.Table, req *kmsg.IncrementalAlterConfigsRequest, resp *kmsg.IncrementalAlterConfigsResponse, add func(Resource),
) {
	changes := make(map[configResource]configChanges)
	for _, r := range req.Resources {
		key := configResource{r.ResourceType, r.ResourceName}
		for _, c := range r.Configs {
			changes[key] = append(changes[key], configChange{c.Op, c.Name, c.Value})
		}
	}
	for r := range changedFirst(resp.Resources, func(r kmsg.IncrementalAlterConfigsResponseResource) int16 { return r.ErrorCode }) {
		add(take(changes, configResource{r.ResourceType, r.ResourceName}).result(table, r.ResourceType, r.ResourceName, r.ErrorCode))
	}
}
