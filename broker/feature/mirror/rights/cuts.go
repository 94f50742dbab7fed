package rights

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/feature/mirror/link"
	"millrace/broker/meta"
)

// cuts describes the topics, such as orders.cut-TIME, in which a failback has saved the records that it removed from an original
// topic, such as orders. The same ACLs must apply to both.
type cuts struct {
	originalOf map[string]string // by the name of the cut's topic, even if that was never created
	cutOf      map[string]string // by the original's name; only the topics that exist or may still be created
	cutOnly    map[string]bool   // the ACL resource names that would cover a cut's topic, but not its original
}

func findCuts(l link.Link, im *meta.Image) cuts {
	c := cuts{l.CutTopics(im), map[string]string{}, map[string]bool{}}
	for name, original := range c.originalOf {
		if t, _ := l.Topic(im, original); im.Topic(name) == nil && (t.Local(im) == nil || !l.IsCutting(im, t)) {
			continue
		}
		c.cutOf[original] = name
		for n := len(name); n > 0 && (n > len(original) || name[:n] != original[:n]); n-- {
			c.cutOnly[name[:n]] = true
		}
	}
	return c
}

// addForCuts repeats for each cut the ACLs that apply only to its original.
func (s *selection) addForCuts() {
	if len(s.cuts.cutOf) == 0 {
		return
	}
	acls, originals := slices.Collect(maps.Keys(s.wanted)), slices.Sorted(maps.Keys(s.cuts.cutOf))
	s.im.ACLs().Each(func(r *meta.AccessControlEntryRecord) {
		if !s.own[r.ACL] {
			acls = append(acls, r.ACL)
		}
	})
	for _, a := range acls {
		if a.ResourceType != kmsg.ACLResourceTypeTopic || a.ResourceName == "*" || len(s.wanted) > maxACLs {
			continue
		}
		for _, original := range covered(originals, a.Pattern) {
			if name := s.cuts.cutOf[original]; len(covered([]string{name}, a.Pattern)) == 0 {
				s.want(a, kmsg.ACLResourcePatternTypeLiteral, name)
			}
		}
	}
}
