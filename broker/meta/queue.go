package meta

import "slices"

// IsQueue reports whether the topic keeps its records for the group that has its name.
func (t *Topic) IsQueue() bool { return slices.Contains(t.Config.ConsumedGroups, t.Name) }

// KeepsFor reports whether the topic has the group in retention.consumed.groups, and so deletes what that group has finished. t may be nil.
func (t *Topic) KeepsFor(group string) bool {
	return t != nil && t.Config != nil && slices.Contains(t.Config.ConsumedGroups, group)
}
