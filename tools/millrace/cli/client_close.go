package cli

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/base/extension/connections"
	"millrace/tools/client/admin"
)

func clientCloseCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "close {ID... | FILTER...}",
		Short: "Close connections",
		Long: "Close connections, named as `millrace client list` shows them, or all that match its filters, such as user=NAME.\n" +
			"Their requests in progress get no response, as after a network failure.\n\n" +
			"Most clients connect again; to slow one down or keep it out, use `millrace quota` or `millrace acl`.\n" +
			"The exit status is 0 only if all were open.",
		Example:     "  millrace client close 2-k5xq7mza-417\n  millrace client close user=alice 'client-id=worker-*'",
		Args:        arguments(1, unlimited),
		Annotations: map[string]string{ownClientID: inspectorID},
	}
	addYesFlag(cmd)
	return online(cmd, closeConnections)
}

// selectConnections returns the IDs of the connections that the arguments name or match.
func selectConnections(s *session, args []string) (ids []string, err error) {
	if !strings.Contains(args[0], "=") {
		for _, id := range args {
			if _, err := connections.ParseID(id); err != nil {
				return nil, fmt.Errorf("%w; see `millrace client list`", err)
			}
		}
		return args, nil
	}
	q, err := parseConnectionFilters(args)
	if err != nil {
		return nil, err
	}
	q.Limit = connections.MaxListed
	found, err := admin.ListConnections(s.ctx, s.client, q)
	if err != nil {
		return nil, err
	}
	for _, f := range found.Unanswered {
		s.notef("The connections of broker %d are missing: %s.", f.Node, f.Error)
	}
	if len(found.Connections) < found.Total {
		s.notef("%d connections match; run the command again for the rest.", found.Total)
	}
	if found.Total == 0 {
		return nil, errors.New("no connection matches; see `millrace client list`")
	}
	return convert(found.Connections, func(c connections.Connection) string { return c.ID }), nil
}

func closeConnections(s *session, args []string) error {
	ids, err := selectConnections(s, args)
	if err != nil {
		return err
	}
	if err := s.confirm("close " + plural(len(ids), "connection")); err != nil {
		return err
	}
	closed := []connections.Connection{}
	for _, id := range ids {
		c, err := admin.CloseConnection(s.ctx, s.client, id)
		if errors.Is(err, kerr.ResourceNotFound) {
			s.notef("Connection %s is not open.", id)
			continue
		}
		if err != nil {
			return fmt.Errorf("close connection %s: %w", id, err)
		}
		closed = append(closed, c)
		s.printf("Closed connection %s of user %q from %s.", id, c.User, c.Address())
	}
	if err := s.show(closed, func() {}); err != nil || len(closed) == len(ids) {
		return err
	}
	return fmt.Errorf("%s could not be closed; see `millrace client list`", plural(len(ids)-len(closed), "connection"))
}
