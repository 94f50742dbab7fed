package cli

import (
	"cmp"
	"os"

	"github.com/spf13/cobra"

	"millrace/broker/feature/schema/schemas"
	"millrace/tools/client/registry"
)

const registryVariable = "MILLRACE_REGISTRY"

// addRegistryFlag adds --registry. The verb passes its value to session.registry.
func addRegistryFlag(cmd *cobra.Command, url *string) {
	cmd.Flags().StringVar(url, "registry", "",
		"use the external schema registry at `URL` (default $"+registryVariable+", which may have USER:PASSWORD@; or the cluster's)")
}

// registry returns the way to the schema registry, given the value of --registry.
func (s *session) registry(url string) (schemas.Transport, error) {
	if url = cmp.Or(url, os.Getenv(registryVariable)); url != "" {
		return schemas.OverHTTP(url)
	}
	return registry.OverKafka(s.client), nil
}

func (s *session) isRegistryStorage(topic string) bool {
	s, cancel := s.briefly()
	defer cancel()
	return registry.IsStorage(s.ctx, s.client, topic)
}
