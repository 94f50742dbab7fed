package access

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/broker/meta"
	"millrace/broker/meta/metatest"
	"millrace/broker/security/auth"
	"millrace/net/server"
)

var ann = server.Client{Host: "10.0.0.1", Principal: server.Principal{Name: "User:ann"}}

type right struct {
	op operation
	resource
}

type fixedImage struct{ im *meta.Image }

func (f fixedImage) Image() *meta.Image { return f.im }

// guardWith returns the Guard of a cluster in which ann has the given rights.
func guardWith(t metatest.Failer, im *meta.Image, rights ...right) *Guard {
	for _, r := range rights {
		im = metatest.With(t, im, &meta.AccessControlEntryRecord{ID: meta.NewID(), ACL: meta.ACL{
			Pattern:   meta.Pattern{ResourceType: r.kind, PatternType: kmsg.ACLResourcePatternTypeLiteral, ResourceName: r.name},
			Principal: ann.Principal.Name, Host: "*", Operation: r.op, Permission: kmsg.ACLPermissionTypeAllow,
		}})
	}
	a := auth.New(config.Authorization{Enabled: true}, nil)
	a.Load(fixedImage{im})
	return NewGuard(a, fixedImage{im}.Image)
}

// maySet reports whether each of the two APIs for configs lets ann set one.
func maySet(g *Guard, r meta.Resource, key, value string) [2]bool {
	kind, ignore := kmsg.ConfigResourceType(r.Type), func(kmsg.Response) {}
	all := []kmsg.AlterConfigsRequestResourceConfig{{Name: key, Value: &value}}
	for other, kept := range g.image().Overrides(r) {
		if other != key {
			all = append(all, kmsg.AlterConfigsRequestResourceConfig{Name: other, Value: &kept})
		}
	}
	whole := &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{
		ResourceType: kind, ResourceName: r.Name, Configs: all,
	}}}
	one := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kind, ResourceName: r.Name, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}},
	}}}
	return [2]bool{g.Admit(AlterConfigs, ann, whole, ignore) != nil, g.Admit(IncrementalAlterConfigs, ann, one, ignore) != nil}
}

func TestAConfigNeedsEachRightThatTheBrokerUsesForIt(t *testing.T) {
	im := metatest.With(t, metatest.Image(t, nil), slices.Concat(
		metatest.Topic("jobs", meta.NewID(), 1, map[string]string{consumedGroups: "workers"}),
		metatest.Topic("view", meta.NewID(), 0, map[string]string{config.ViewSource: "jobs"}),
		metatest.Configs(meta.GroupResource, "workers", map[string]string{deadLetterRecords: "true"}),
	)...)
	jobs, view := meta.Resource{Type: meta.TopicResource, Name: "jobs"}, meta.Resource{Type: meta.TopicResource, Name: "view"}
	workers, g := meta.Resource{Type: meta.GroupResource, Name: "workers"}, meta.Resource{Type: meta.GroupResource, Name: "g"}
	readJobs, readG, readSchemas := right{read, topic("jobs")}, right{read, group("g")}, right{read, topic(meta.Schemas)}
	for _, c := range []struct {
		on         meta.Resource
		key, value string
		needs      []right // besides AlterConfigs
	}{
		{jobs, "retention.ms", "1", nil},
		{jobs, consumedGroups, "workers, g", []right{readG, readJobs}},
		{view, config.ViewSource, " secret ", []right{{read, topic("secret")}}},
		{view, config.ViewFilter, "color = 'red'", []right{readJobs}},
		{view, config.ViewFilter, "value.total > 5", []right{readJobs, readSchemas}},
		{g, "share.delivery.count.limit", "2", nil},
		{workers, "share.delivery.count.limit", "2", []right{{read, group("workers")}}},
		{g, config.ShareFilter, "\x01value.total > 5", []right{readG, readSchemas}},
		{workers, config.ShareFilter, "color = 'red'", []right{{read, group("workers")}, readJobs}},
		{g, deadLetterTopic, "jobs", []right{readG, {write, topic("jobs")}}},
		{g, deadLetterTopic, "new", []right{readG, {write, topic("new")}, {create, topic("new")}}},
		{g, deadLetterRecords, " TRUE ", []right{readG, {alterConfigs, cluster}}},
		{g, deadLetterHeaders, "true", []right{readG, {alterConfigs, cluster}}},
		{meta.Resource{Type: meta.BrokerResource}, config.DrainingBrokers, "1", []right{{alter, cluster}}},
	} {
		all := append(c.needs, right{alterConfigs, owner(c.on)})
		if got := maySet(guardWith(t, im, all...), c.on, c.key, c.value); got != [2]bool{true, true} {
			t.Errorf("%s=%q on %s is admitted with all rights: %v", c.key, c.value, c.on.Name, got)
		}
		for i, r := range all {
			if got := maySet(guardWith(t, im, slices.Concat(all[:i], all[i+1:])...), c.on, c.key, c.value); got != [2]bool{} {
				t.Errorf("%s=%q on %s is admitted without %v on %s: %v", c.key, c.value, c.on.Name, r.op, r.name, got)
			}
		}
	}
}
