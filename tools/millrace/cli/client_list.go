package cli

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"millrace/broker/base/extension/connections"
	"millrace/tools/client/admin"
)

func clientListCommand() *cobra.Command {
	var count int
	var summary bool
	cmd := &cobra.Command{
		Use:   "list [FILTER...]",
		Short: "List the connections of all brokers, the busiest first",
		Long: "List the connections of all brokers, the busiest first. A FILTER is user=NAME, client-id=ID, ip=ADDRESS, topic=NAME or\n" +
			"node=ID. A text that ends with * is a prefix.\n\n" +
			"Rates are the mean of the last 10 to 20 seconds. TOPICS has the last 8 whose records the connection has carried in the\n" +
			"last 5 minutes. THROTTLED is the sum of the delays of a connection that a quota has delayed in the last 10 seconds.\n\n" +
			"The summary counts all connections that match, by user and then by client ID. It adds up client IDs that differ only in a\n" +
			"serial number or a UUID. CLOSED counts the connections that have closed in the last 10 to 20 seconds. The rates include\n" +
			"them, but topic= does not match them.",
		Example:     "  millrace client list topic=orders\n  millrace client list --summary\n  millrace client list user=alice 'client-id=producer-*'",
		Args:        arguments(0, unlimited),
		Annotations: map[string]string{ownClientID: inspectorID},
	}
	cmd.Flags().IntVarP(&count, "count", "n", 50, "list at most `N` rows")
	cmd.Flags().BoolVar(&summary, "summary", false, "count the connections by user and client ID instead")
	return online(cmd, func(s *session, args []string) error {
		q, err := parseConnectionFilters(args)
		if err != nil {
			return err
		}
		if count < 1 || count > connections.MaxListed {
			return fmt.Errorf("--count is out of range; give 1 to %d", connections.MaxListed)
		}
		if !summary {
			q.Limit = count
		}
		found, err := admin.ListConnections(s.ctx, s.client, q)
		if err != nil {
			return err
		}
		for _, f := range found.Unanswered {
			s.notef("The connections of broker %d are missing: %s.", f.Node, f.Error)
		}
		if q.Topic != "" && found.Total == 0 {
			s.notef("topic= matches only open connections; `millrace client list --summary` also counts those that have just closed.")
		}
		if summary {
			return s.show(found, func() { printClientSummary(s, found, count) })
		}
		return s.show(found, func() { printClientConnections(s, found) })
	})
}

func parseConnectionFilters(args []string) (q connections.Query, err error) {
	q.OmitOwn = true
	var node string
	fields := map[string]*string{"user": &q.User, "client-id": &q.ClientID, "ip": &q.IP, "topic": &q.Topic, "node": &node}
	for _, arg := range args {
		name, value, _ := strings.Cut(arg, "=")
		switch field := fields[name]; {
		case field == nil || value == "":
			return q, fmt.Errorf("%q is not a filter; give user=NAME, client-id=ID, ip=ADDRESS, topic=NAME or node=ID", arg)
		case *field != "":
			return q, fmt.Errorf("%s is given twice; give it once", name)
		default:
			*field = value
		}
	}
	if node == "" {
		return q, nil
	}
	id, err := strconv.ParseInt(node, 10, 32)
	if err != nil {
		return q, fmt.Errorf("%q is not the ID of a node; see `millrace cluster status`", node)
	}
	q.Node = new(int32(id))
	return q, nil
}

func printClientConnections(s *session, found connections.Listing) {
	for t, c := range tableOf(s, found.Connections,
		"ID", "USER", "CLIENT-ID", "ADDRESS", "LISTENER", "SOFTWARE", "AGE", "IDLE", "REQUESTS/S", "IN/S", "OUT/S", "THROTTLED", "TOPICS") {
		throttled := none
		if c.Throttled {
			throttled = optional(c.ThrottledMs)
		}
		t.row(c.ID, c.User, c.ClientID, c.Address(), c.Listener, c.Library(), inSeconds(optional(c.AgeMs)), inSeconds(optional(c.IdleMs)),
			fmt.Sprintf("%.1f", c.Requests), size(c.BytesIn), size(c.BytesOut), inSeconds(throttled), c.Topics())
	}
	if len(found.Connections) < found.Total {
		s.notef("These are the busiest %d of %d connections; `millrace client list --summary` counts all.", len(found.Connections), found.Total)
	}
}

func printClientSummary(s *session, found connections.Listing, count int) {
	figures := []any{"CONNECTIONS", "CLOSED", "IDLE", "THROTTLED", "REQUESTS/S", "IN/S", "OUT/S", "TOP-ADDRESS"}
	row := func(t table, c connections.Client, names ...any) {
		t.row(append(names, c.Connections, c.Closed, c.Idle, c.Throttled, fmt.Sprintf("%.1f", c.Requests), size(c.BytesIn), size(c.BytesOut), c.TopAddress())...)
	}
	for t, c := range tableOf(s, found.Users[:min(count, len(found.Users))], append([]any{"USER"}, figures...)...) {
		row(t, c, c.User)
	}
	s.printf("")
	others := found.Total
	for t, c := range tableOf(s, found.Summary[:min(count, len(found.Summary))], append([]any{"USER", "CLIENT-ID"}, figures...)...) {
		row(t, c, c.User, c.ClientID)
		others -= c.Connections
	}
	if others > 0 {
		s.notef("Other clients have %s; raise --count, or add a filter.", plural(others, "connection"))
	}
}
