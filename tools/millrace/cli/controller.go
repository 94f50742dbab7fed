package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"millrace/tools/client/admin"
)

const controllerFlag = "controller"

// addControllerFlag is for a verb that sends all its requests to the first seed.
func addControllerFlag(cmd *cobra.Command) {
	cmd.Flags().String(controllerFlag, "", "connect to this controller listener (`HOST:PORT`), for when no broker runs")
}

// dialController is dial for a controller listener, which does not answer Metadata.
func (s *session) dialController(address string) (err error) {
	if s.security, err = s.connection.options(); err != nil {
		return err
	}
	s.brokers = []string{address}
	if s.client, err = s.newClient(); err != nil {
		return err
	}
	s.manage = admin.NewAtController(s.client, s.timeout)
	ctx, cancel := context.WithTimeout(s.ctx, min(connectTimeout, s.timeout))
	defer cancel()
	if _, err := admin.Versions(ctx, admin.Seed(s.client)); err != nil {
		s.client.Close()
		s.client = nil
		return fmt.Errorf("cannot use the controller at %s: %s; check that it runs, and the TLS and login settings", address, err.Error())
	}
	return nil
}
