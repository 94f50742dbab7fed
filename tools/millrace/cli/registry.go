package cli

import (
	"github.com/spf13/cobra"

	"millrace/broker/feature/schema/schemas"
	"millrace/tools/client/registry"
)

const registryVariable = "MILLRACE_REGISTRY"

// addRegistryFlag adds --registry, which session.registry uses.
func addRegistryFlag(cmd *cobra.Command) {
	cmd.Flags().String("registry", "",
		"use the external schema registry at `URL` (default $"+registryVariable+", which may have USER:PASSWORD@; or the cluster's)")
}

// registry returns the way to the schema registry.
func (s *session) registry() (schemas.Transport, error) {
	if s.registryURL != "" {
		return schemas.OverHTTP(s.registryURL)
	}
	return registry.OverKafka(s.client), nil
}

func (s *session) isRegistryStorage(topic string) bool {
	s, cancel := s.briefly()
	defer cancel()
	return registry.IsStorage(s.ctx, s.client, topic)
}
