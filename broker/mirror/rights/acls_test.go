package rights

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"millrace/broker/meta"
	"millrace/broker/meta/metatest"
	"millrace/broker/mirror/link"
)

func appliesTo(a meta.ACL, topic string) bool {
	prefixed := a.PatternType == kmsg.ACLResourcePatternTypePrefixed
	return a.ResourceType == kmsg.ACLResourceTypeTopic &&
		(a.ResourceName == topic || prefixed && strings.HasPrefix(topic, a.ResourceName) || !prefixed && a.ResourceName == "*")
}

func TestCopiedACLsCoverTheMirroredTopicsAndNothingOfThisClusters(t *testing.T) {
	cfg := metatest.Config(t, nil)
	name := rapid.StringMatching(`[ab]{1,3}`)
	acl := rapid.Custom(func(t *rapid.T) meta.ACL {
		a := meta.ACL{Principal: "User:" + name.Draw(t, "user"), Host: "*", Operation: kmsg.ACLOperationAll, Permission: kmsg.ACLPermissionTypeAllow}
		a.Pattern = rapid.SampledFrom([]meta.Pattern{
			{ResourceType: kmsg.ACLResourceTypeTopic, PatternType: kmsg.ACLResourcePatternTypeLiteral, ResourceName: name.Draw(t, "topic")},
			{ResourceType: kmsg.ACLResourceTypeTopic, PatternType: kmsg.ACLResourcePatternTypePrefixed, ResourceName: name.Draw(t, "prefix")},
			{ResourceType: kmsg.ACLResourceTypeTopic, PatternType: kmsg.ACLResourcePatternTypeLiteral, ResourceName: "*"},
			{ResourceType: kmsg.ACLResourceTypeCluster, PatternType: kmsg.ACLResourcePatternTypeLiteral, ResourceName: "kafka-cluster"},
		}).Draw(t, "pattern")
		return a
	})
	rapid.Check(t, func(t *rapid.T) {
		names := rapid.SliceOfDistinct(name, rapid.ID).Draw(t, "topics")
		n := rapid.IntRange(0, len(names)).Draw(t, "mirrored")
		mirrored, foreign := slices.Sorted(slices.Values(names[:n])), names[n:]
		var topics []*meta.Topic
		for _, name := range names {
			topics = append(topics, &meta.Topic{Name: name, ID: meta.NewID()})
		}
		var p Plan
		theirs := rapid.SliceOf(acl).Draw(t, "ACLs")
		if err := p.compareACLs(link.Link{Name: "dr"}, meta.NewImage(cfg, "cluster", topics...), theirs, mirrored); err != nil {
			t.Fatal(err)
		}
		for _, a := range p.Changes.AddACLs {
			if a.ResourceType == kmsg.ACLResourceTypeCluster || slices.ContainsFunc(foreign, func(topic string) bool { return appliesTo(a, topic) }) {
				t.Fatalf("%+v opens more than the mirror has brought", a)
			}
		}
		for _, topic := range mirrored {
			for _, a := range slices.Concat(theirs, p.Changes.AddACLs) {
				allows := func(other meta.ACL) bool { return other.Principal == a.Principal && appliesTo(other, topic) }
				if there, here := slices.ContainsFunc(theirs, allows), slices.ContainsFunc(p.Changes.AddACLs, allows); there != here {
					t.Fatalf("%s may use %s on the source: %v, and here: %v", a.Principal, topic, there, here)
				}
			}
		}
	})
}
