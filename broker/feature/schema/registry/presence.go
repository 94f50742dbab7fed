package registry

import (
	"slices"

	"millrace/broker/feature/schema/schemaconfig"
	"millrace/broker/meta"
)

// IsServed reports whether a broker of the cluster serves the schema registry.
func IsServed(im *meta.Image) bool { return hasRegistry(im, schemaconfig.OwnRegistry) }

// isExternal reports whether a broker of the cluster reads from an external schema registry.
func isExternal(im *meta.Image) bool { return hasRegistry(im, schemaconfig.ExternalRegistry) }

func hasRegistry(im *meta.Image, kind string) bool {
	return schemaconfig.RegistryOf(im.Config).Setting() == kind || slices.ContainsFunc(im.Brokers, func(n meta.Node) bool {
		setting, _ := im.BrokerSetting(n.ID, schemaconfig.RegistrySetting)
		return setting == kind && n.ID != im.NodeID
	})
}
