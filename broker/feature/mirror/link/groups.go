package link

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"

	"millrace/broker/feature/mirror/mirrors"
	"millrace/broker/meta"
)

// GroupConfigs replaces the overrides of a group, if MayConfigure allows that.
type GroupConfigs struct {
	Group   string            `json:"group"`
	Configs map[string]string `json:"configs,omitempty"`
	// Topic is a copy that the group consumes. The change is ignored once that is promoted.
	Topic string `json:"topic"`
}

// configuredGroup is what a link remembers of the overrides that it has given a group.
type configuredGroup struct {
	Hash  string `json:"hash"`
	SetMs int64  `json:"set_ms"`
}

func groupsOf(link string) meta.Resource { return meta.Resource{Name: "mirror-groups/" + link} }

// GroupOverrides returns the configs that are set on a group.
func GroupOverrides(im *meta.Image, group string) map[string]string {
	return im.Overrides(meta.Resource{Type: meta.GroupResource, Name: group})
}

func hashOverrides(overrides map[string]string) string {
	text, _ := json.Marshal(overrides) // cannot fail for strings, and sorts the keys
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:16])
}

// MayConfigure reports whether a group has no overrides, or still has those that the link has given it. After a failback, the
// link also replaces the overrides of the topic's groups once.
func (l Link) MayConfigure(im *meta.Image, g GroupConfigs) bool {
	current, last := GroupOverrides(im, g.Group), decode[configuredGroup](im.Overrides(groupsOf(l.Name))[g.Group])
	t, _ := l.Topic(im, g.Topic)
	return len(current) == 0 || last.Hash == hashOverrides(current) || t.Origin != "" && last.SetMs < t.SinceMs
}

const deadLetterTopic = "errors.deadletterqueue.topic.name"

func (e *edit) configureGroups(groups []GroupConfigs) {
	seen := map[string]bool{}
	for _, g := range groups {
		t, _ := e.link.Topic(e.im, g.Topic)
		if seen[g.Group] || e.link.Mode != Running || t.Phase != Copying || !e.link.MayConfigure(e.im, g) {
			continue
		}
		seen[g.Group] = true
		if err := e.configureGroup(g); err != nil {
			e.result.Refused = append(e.result.Refused, mirrors.Note{Topic: g.Topic, Message: fmt.Sprintf(
				"the configs of the group %.249q cannot be used here: %.500q; set its configs on this cluster yourself, or exclude it", g.Group, err)})
		}
	}
}

func (e *edit) configureGroup(g GroupConfigs) error {
	if name := g.Configs[deadLetterTopic]; name != "" {
		if t, _ := e.link.Topic(e.im, name); t.Local(e.im) == nil { // the source must not direct records to a local topic
			return fmt.Errorf("the mirror does not copy its dead-letter topic %.249s", name)
		}
	}
	changes, err := e.planner.ConfigureGroup(g.Group, g.Configs)
	if err != nil {
		return err
	}
	e.add(changes...)
	if len(g.Configs) == 0 {
		e.add(&meta.ConfigRecord{Resource: groupsOf(e.link.Name), Key: g.Group})
	} else {
		e.add(put(groupsOf(e.link.Name), g.Group, configuredGroup{hashOverrides(g.Configs), e.nowMs}))
	}
	return nil
}
