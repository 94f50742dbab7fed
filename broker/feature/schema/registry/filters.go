package registry

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/coordinator"
	"millrace/broker/base/config"
	"millrace/broker/feature/schema"
	"millrace/broker/feature/schema/schemas"
	"millrace/broker/meta"
	"millrace/net/wait"
)

const (
	stepsPerFilter = 1 << 22
	// coordinatorTimeout is short, because the request holds a slot.
	coordinatorTimeout = 3 * time.Second
)

// Field is a field of the key or the value that a filter names. Names has its members from the outside in.
type Field = interface {
	InKey() bool
	Names() []string
	String() string
}

// FieldChange is a subject's step from one version to the next.
type FieldChange struct {
	Old, Next schema.FieldDescriber
	InKey     bool
}

// Breaks says why a filter could give another answer for a payload with the next version, or returns "". A field must keep all its
// forms, and may not be new. The exception is a rename, in which one field of the filter loses the forms that another gains.
func (c FieldChange) Breaks(fields []Field) string {
	budget := schema.Budget{Steps: stepsPerFilter}
	oldMessages := map[string]bool{} // no payload of the old version holds another one
	for f := range schema.Describe(c.Old, nil, false, &budget) {
		oldMessages[f.Message] = true
	}
	gained := map[schema.Form]int{} // how many more fields have a form than before
	removed, added := map[schema.Form]Field{}, map[schema.Form]Field{}
	for _, path := range fields {
		if path.InKey() != c.InKey {
			continue
		}
		before := schema.Describe(c.Old, path.Names(), true, &budget)
		after := schema.Describe(c.Next, path.Names(), true, &budget)
		losses, gains := schema.Missing(before, after), schema.Missing(after, before)
		switch {
		case budget.Steps < 0:
			return "has fields that take too much work to find in the schemas"
		case len(losses) > 0 && len(gains) > 0:
			return fmt.Sprintf("names %.500s, which the new schema decodes differently (add a field with another name instead)", path)
		}
		for _, f := range losses {
			gained[f], removed[f] = gained[f]-1, path
		}
		for _, f := range gains {
			gained[f]++
			if f.Value == "" && oldMessages[f.Message] {
				added[f] = path
			}
		}
	}
	for f, path := range removed {
		if gained[f] < 0 {
			return fmt.Sprintf("names %.500s, which the new schema renames, narrows or removes (first make it name both the old and "+
				"the new field, or neither)", path)
		}
	}
	for f, path := range added {
		if gained[f] > 0 {
			return fmt.Sprintf("names %.500s, which the new schema adds (register the schema before a filter names the field)", path)
		}
	}
	return ""
}

// brokenFilters returns a message for each view and share group of the subject's topic whose filter the next version would break.
// It must be called in a slot.
func (r *request) brokenFilters(old, next schema.Schema) (messages []string, _ error) {
	im, c := r.opts.Image(), FieldChange{InKey: strings.HasSuffix(r.subject, "-key")}
	c.Old, _ = old.(schema.FieldDescriber)
	c.Next, _ = next.(schema.FieldDescriber)
	topic := im.Topic(topicOf(r.subject))
	if c.Old == nil || c.Next == nil || topic == nil || topic.Name == r.subject {
		return nil, nil
	}
	breaks := func(filter string) string { return c.Breaks(r.opts.FilterFields(filter)) }
	report := func(key, kind string, of kmsg.ACLResourceType, name, how string) {
		owner := fmt.Sprintf("the %s %.250q", kind, name)
		if !r.mayDoAll() && !r.opts.Authorizer.Permits(r.from.client(), describe, of, name) {
			owner = "a " + kind + " that you may not describe"
		}
		if how != "" && len(messages) < schema.MaxReasons {
			messages = append(messages, fmt.Sprintf("FILTER_FIELD_REMOVED at /: the %s of %s %s", key, owner, how))
		}
	}
	for _, t := range im.Views() {
		text := strings.TrimSpace(t.Overrides[config.ViewFilter])
		if t.Config.ViewSource == topic.Name && r.ctx.Err() == nil && len(r.opts.FilterFields(text)) > 0 {
			report(config.ViewFilter, "view", kmsg.ACLResourceTypeTopic, t.Name, breaks(text))
		}
	}
	var groups []string
	hows := map[string]string{}
	for _, group := range im.Resources(meta.GroupResource) {
		if text := im.GroupConfig(group).Share.Filter; text != "" && r.ctx.Err() == nil {
			if how := breaks(text); how != "" {
				groups, hows[group] = append(groups, group), how
			}
		}
	}
	readers, err := r.readersOf(im, topic, groups)
	if err = errors.Join(err, r.ctx.Err()); err != nil {
		return nil, refuse(schemas.StoreError, "failed to check the filters of the topic %s: %v", topic.Name, err)
	}
	for _, group := range readers {
		report(config.ShareFilter, "group", kmsg.ACLResourceTypeGroup, group, hows[group])
	}
	return messages, nil
}

// readersOf returns those of the share groups that a topic's retention waits for, or that have subscribed to it. Only the
// coordinators know the latter.
func (r *request) readersOf(im *meta.Image, topic *meta.Topic, groups []string) (readers []string, _ error) {
	asked, offsets := map[int32][]kmsg.DescribeShareGroupOffsetsRequestGroup{}, im.Topic(meta.ConsumerOffsets)
	for _, group := range groups {
		if slices.Contains(topic.Config.ConsumedGroups, group) {
			readers = append(readers, group)
		} else if offsets != nil && im.ShareVersion() > 0 {
			node := offsets.Partitions[coordinator.PartitionFor(group, int32(len(offsets.Partitions)))].Leader
			asked[node] = append(asked[node], kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: group})
		}
	}
	ctx, cancel := context.WithTimeout(r.ctx, coordinatorTimeout)
	defer cancel()
	for node, list := range asked {
		if node < 0 {
			return nil, kerr.CoordinatorNotAvailable
		}
		req := &kmsg.DescribeShareGroupOffsetsRequest{Groups: list}
		resp, err := wait.Result(ctx, func(done func(kmsg.Response, error)) { r.opts.Call(node, req, done) })
		if err != nil {
			return nil, err
		}
		described := resp.(*kmsg.DescribeShareGroupOffsetsResponse).Groups
		if len(described) != len(list) {
			return nil, fmt.Errorf("broker %d has described %d of %d groups", node, len(described), len(list))
		}
		for _, g := range described {
			if g.ErrorCode != 0 && g.ErrorCode != kerr.GroupIDNotFound.Code {
				return nil, kerr.ErrorForCode(g.ErrorCode)
			}
			if slices.ContainsFunc(g.Topics, func(t kmsg.DescribeShareGroupOffsetsResponseGroupTopic) bool { return t.TopicID == topic.ID }) {
				readers = append(readers, g.GroupID)
			}
		}
	}
	slices.Sort(readers)
	return readers, nil
}
