package link

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
)

// reserveCutTopic returns the name of the topic for the records that a failback removes from t. Only those who may read t can
// read it: no ACL allows it without allowing t, and it gets t's other ACLs.
func (e *edit) reserveCutTopic(t *meta.Topic) (string, error) {
	const maxPrefix = 200
	prefix := t.Name // so that prefixed ACLs apply
	if len(prefix) > maxPrefix {
		prefix = prefix[:maxPrefix] + "-" + t.ID.String()
	}
	for _, separator := range []string{".", "-", "_", ""} {
		name := prefix + separator + time.UnixMilli(e.nowMs).UTC().Format("cut-20060102-150405")
		ofTopic, ofCut := patternsOf(e.im, t.Name), patternsOf(e.im, name)
		if e.im.Topic(name) == nil && !slices.ContainsFunc(ofCut, func(p meta.Pattern) bool { return !slices.Contains(ofTopic, p) }) {
			e.copyACLs(slices.DeleteFunc(ofTopic, func(p meta.Pattern) bool { return slices.Contains(ofCut, p) }), name)
			return name, nil
		}
	}
	return "", refuse(kerr.PolicyViolation, "other topics or ACLs cover each name under which the cut records of %s could be saved; try again", t.Name)
}

// patternsOf returns the patterns, other than *, for which ACLs apply to a topic.
func patternsOf(im *meta.Image, topic string) []meta.Pattern {
	all := []meta.Pattern{{ResourceType: kmsg.ACLResourceTypeTopic, PatternType: kmsg.ACLResourcePatternTypeLiteral, ResourceName: topic}}
	for _, n := range im.ACLs().PrefixLengths() {
		if n <= len(topic) {
			all = append(all, meta.Pattern{ResourceType: kmsg.ACLResourceTypeTopic, PatternType: kmsg.ACLResourcePatternTypePrefixed, ResourceName: topic[:n]})
		}
	}
	return slices.DeleteFunc(all, func(p meta.Pattern) bool { return !im.ACLs().HasPattern(p) })
}

// CutTopics returns the topics whose records the last failback may have saved, by the names under which it would have.
func (l Link) CutTopics(im *meta.Image) map[string]string {
	cuts := map[string]string{}
	for _, t := range l.Topics(im) {
		if t.CutTopic != "" {
			cuts[t.CutTopic] = t.Name
		}
	}
	return cuts
}

// cutACLID is the ID of an ACL that the topic of a cut has from its original. It must outlast the link's interest in that topic.
func cutACLID(a meta.ACL) meta.ID { return Link{}.aclID(a) }

// copyACLs gives a topic the ACLs of the patterns.
func (e *edit) copyACLs(patterns []meta.Pattern, topic string) {
	added := map[meta.ACL]bool{}
	for _, p := range patterns {
		filter := meta.ACLFilter{
			ResourceType: p.ResourceType, ResourcePatternType: p.PatternType, ResourceName: &p.ResourceName,
			Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
		}
		for _, stored := range filter.Select(e.im.ACLs()) {
			a := stored.ACL
			a.PatternType, a.ResourceName = kmsg.ACLResourcePatternTypeLiteral, topic
			if !added[a] {
				e.add(&meta.AccessControlEntryRecord{ID: cutACLID(a), ACL: a})
			}
			added[a] = true
		}
	}
}
