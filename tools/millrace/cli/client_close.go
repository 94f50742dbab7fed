package cli

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/client/connections"
)

func clientCloseCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "close ID...",
		Short: "Close connections",
		Long: "Close connections, named as `millrace client list` shows them. Their requests in progress get no response, as after a\n" +
			"network failure. Most clients connect again; to slow one down or keep it out, use `millrace quota` or `millrace acl`.\n" +
			"The exit status is 0 only if all were open.",
		Example: "  millrace client close 2-k5xq7mza-417",
		Args:    arguments(1, unlimited),
	}
	addYesFlag(cmd)
	return online(cmd, closeConnections)
}

func closeConnections(s *session, ids []string) error {
	for _, id := range ids {
		if _, err := connections.ParseID(id); err != nil {
			return fmt.Errorf("%w; see `millrace client list`", err)
		}
	}
	if err := s.confirm("close " + plural(len(ids), "connection")); err != nil {
		return err
	}
	closed := []connections.Connection{}
	for _, id := range ids {
		c, err := connections.Close(s.ctx, s.client, id)
		if errors.Is(err, kerr.ResourceNotFound) {
			s.notef("Connection %s is not open.", id)
			continue
		}
		if err != nil {
			return fmt.Errorf("close connection %s: %w", id, err)
		}
		closed = append(closed, c)
		if !s.json {
			s.printf("Closed connection %s of user %q from %s.", id, c.User, c.Address())
		}
	}
	if err := s.show(closed, func() {}); err != nil || len(closed) == len(ids) {
		return err
	}
	return fmt.Errorf("%s could not be closed; see `millrace client list`", plural(len(ids)-len(closed), "connection"))
}
