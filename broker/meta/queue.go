package meta

import "slices"

// IsQueue reports whether the topic keeps its records for the group that has its name.
func (t *Topic) IsQueue() bool { return slices.Contains(t.Config.ConsumedGroups, t.Name) }
