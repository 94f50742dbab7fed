package meta

import "millrace/broker/base/config"

// GroupConfig returns the configuration of a group, which need not exist. It resolves the overrides of a group once per
// image, so callers need not keep the result.
func (im *Image) GroupConfig(group string) *config.Group {
	overrides := im.Overrides(Resource{GroupResource, group})
	if len(overrides) == 0 {
		return im.Config.Groups.Defaults
	}
	if resolved, ok := im.groupConfigs.Load(group); ok {
		return resolved.(*config.Group)
	}
	resolved := im.Config.ResolveGroup(overrides)
	im.groupConfigs.Store(group, resolved)
	return resolved
}
