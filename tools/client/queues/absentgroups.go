package queues

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/client/admin"
	"millrace/tools/client/display"
)

// maxExaminedGroups is the number of a topic's groups that AbsentGroups examines.
const maxExaminedGroups = 100

// AbsentGroup is a group in a topic's retention.consumed.groups that does not read the topic, and so stops its deletion.
type AbsentGroup struct {
	Group  string `json:"group"`
	Exists bool   `json:"exists"`
}

// String returns the warning for a user.
func (a AbsentGroup) String() string {
	reason := "does not exist. Check the name, or start its consumers"
	if a.Exists {
		reason = "does not read this topic. Check the name, and the group's subscription"
	}
	return fmt.Sprintf("Acknowledged records are not deleted, because group %s in retention.consumed.groups %s.", display.Line(a.Group), reason)
}

// NamesGroups reports whether the topic has retention.consumed.groups.
func (s TopicSettings) NamesGroups() bool { return len(s.consumedBy) > 0 }

// AbsentGroups returns the absent groups of a topic. It leaves out those that the caller may not describe, and the group of
// a redrive, which exists only after the first run.
func (s TopicSettings) AbsentGroups(ctx context.Context, client *kgo.Client, topic string) (absent []AbsentGroup, _ error) {
	names := slices.Clone(s.consumedBy[:min(len(s.consumedBy), maxExaminedGroups)])
	names = slices.DeleteFunc(names, func(name string) bool { return name == RedriveGroup(topic) })
	if len(names) == 0 {
		return nil, nil
	}
	groups, err := admin.DescribeGroups(ctx, client, names...)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		switch g := groups[name]; {
		case g == nil || g.Err == nil && !slices.Contains(g.Topics(), topic):
			absent = append(absent, AbsentGroup{name, g != nil})
		case !errors.Is(g.Err, kerr.GroupAuthorizationFailed):
			err = cmp.Or(err, g.Err)
		}
	}
	return absent, err
}
