package registry

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/cluster/controller"
	"millrace/broker/feature/schema/schemaconfig"
	"millrace/broker/meta"
)

// AddRules makes the controller protect the registry's topic, and check the configs of validation.
func AddRules(r *controller.Rules) {
	r.Permit = append(r.Permit, checkHasRegistry)
	r.NotInternal = append(r.NotInternal, schemaconfig.KeyValidation, schemaconfig.ValueValidation)
	r.Delete = append(r.Delete, checkDeletion)
	r.Topics = append(r.Topics, controller.OwnedTopic{
		Name: meta.Schemas, Owner: "the schema registry", InUse: IsServed,
		Requirements: schemaconfig.RegistryRequirements, Overrides: schemaconfig.RegistryTopicOverrides,
	})
}

func checkHasRegistry(c *controller.ConfigChange) error {
	for _, key := range []string{schemaconfig.KeyValidation, schemaconfig.ValueValidation} {
		is := strings.TrimSpace(c.Next[key])
		turnsOn := is != c.Was[key] && is != "" && is != "none"
		if turnsOn && c.Cause != controller.Copied && !IsServed(c.Image) && !isExternal(c.Image) {
			return controller.InvalidConfig("%s needs a schema registry. Set %s or %s on the brokers.",
				key, schemaconfig.RegistryListener, schemaconfig.RegistryURL)
		}
	}
	return nil
}

func checkDeletion(im *meta.Image, t *meta.Topic) error {
	if t.Name == meta.Schemas && IsServed(im) && t.Config.CopiedBy == "" {
		return controller.Refuse(kerr.InvalidTopicException, "%s cannot be deleted while a broker has %s, because it holds the schemas.",
			t.Name, schemaconfig.RegistryListener)
	}
	return nil
}
