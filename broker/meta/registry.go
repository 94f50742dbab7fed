package meta

import (
	"slices"

	"millrace/broker/base/config"
	"millrace/broker/feature/schema/schemaconfig"
)

// HasRegistry reports whether a broker of the cluster serves the schema registry.
func (im *Image) HasRegistry() bool { return im.hasRegistry(config.OwnRegistry) }

// HasExternalRegistry reports whether a broker of the cluster reads from an external schema registry.
func (im *Image) HasExternalRegistry() bool { return im.hasRegistry(config.ExternalRegistry) }

func (im *Image) hasRegistry(kind string) bool {
	return schemaconfig.RegistryOf(im.Config).Setting() == kind || slices.ContainsFunc(im.Brokers, func(n Node) bool {
		setting, _ := im.BrokerSetting(n.ID, config.RegistrySetting)
		return setting == kind && n.ID != im.NodeID
	})
}
