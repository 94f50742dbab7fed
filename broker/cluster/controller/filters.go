package controller

import (
	"strings"
	"unicode"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/base/config"
	"millrace/broker/meta"
)

// checkKeepsFilter refuses to remove the filter of a group that may have left records to another listed group. That group could then
// get a filter, and leave the same records to this one. sharing returns the result of groupsThatShareATopic.
func (a *alteration) checkKeepsFilter(im *meta.Image, sharing func() map[string]bool) *apiError {
	if a.resource.Type != meta.GroupResource || a.byMirror || im.GroupConfig(a.resource.Name).Share.Filter == "" {
		return nil
	}
	next := strings.TrimFunc(a.next[config.ShareFilter], func(r rune) bool { return r <= ' ' || unicode.IsSpace(r) })
	if next != "" || !sharing()[a.resource.Name] {
		return nil
	}
	return errorf(kerr.InvalidConfig, "%s cannot be removed while a topic lists this group with others in %s, because they would rely on "+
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
