package rules

import (
	"strings"
	"unicode"

	"millrace/broker/base/config"
	"millrace/broker/cluster/controller"
	"millrace/broker/meta"
)

// checkKeepsFilter refuses to remove the filter of a group that may have left records to another listed group. That group could then
// get a filter, and leave the same records to this one.
func (p *review) checkKeepsFilter(c *controller.ConfigChange) error {
	if p.im.GroupConfig(c.Name).Share.Filter == "" {
		return nil
	}
	next := strings.TrimFunc(c.Next[config.ShareFilter], func(r rune) bool { return r <= ' ' || unicode.IsSpace(r) })
	if next != "" || !p.sharing()[c.Name] {
		return nil
	}
	return controller.InvalidConfig("%s cannot be removed while a topic lists this group with others in %s, because they would rely on "+
		"it for records that it has already passed over. To deliver all records, set %[1]s=TRUE.", config.ShareFilter, config.ConsumedGroups)
}

// groupsThatShareATopic returns the groups that are listed together with others, by a topic that is not a queue.
func groupsThatShareATopic(im *meta.Image) map[string]bool {
	groups := map[string]bool{}
	for _, t := range im.Topics() {
		if len(t.Config.ConsumedGroups) > 1 && !t.IsQueue() {
			for _, group := range t.Config.ConsumedGroups {
				groups[group] = true
			}
		}
	}
	return groups
}
