package connadmin

import (
	"context"
	"encoding/json"
	"slices"

	"millrace/broker/base/extension/connections"
	"millrace/net/server"
)

// The JSON of an answer has at most these many bytes of connections and of each summary. A client can make its
// connection's row twenty times as long as is usual.
const (
	maxListedBytes     = 7 << 20
	maxSummarizedBytes = 512 << 10
	maxUsersBytes      = 256 << 10
)

func (s *Service) list(ctx context.Context, caller server.Client, q connections.Query) (connections.Listing, error) {
	if err := s.listings.Acquire(ctx, caller.User(), 1); err != nil {
		return connections.Listing{}, err
	}
	defer s.listings.Release(caller.User(), 1)
	hidden := s.hiddenFrom(caller)
	found := selection{query: q, caller: connections.Connection{User: bounded(caller.Principal.User()), ClientID: bounded(caller.ID), IP: caller.Host}}
	for _, srv := range s.opts.Servers() {
		err := srv.Connections(ctx, func(info server.ConnInfo) {
			c := s.convert(info)
			// This precedes the filter, which would otherwise reveal who uses a hidden topic.
			c.Produced, c.Fetched = slices.DeleteFunc(info.Produced, hidden), slices.DeleteFunc(info.Fetched, hidden)
			found.add(&c)
		})
		if err == nil {
			err = srv.ClosedConnections(ctx, found.addClosed)
		}
		if err != nil {
			return connections.Listing{}, err
		}
	}
	return found.listing(), nil
}

// hiddenFrom returns a function that reports whether the caller may not describe a topic. It asks once for each topic.
func (s *Service) hiddenFrom(caller server.Client) func(topic string) bool {
	visible := map[string]bool{}
	return func(topic string) bool {
		may, known := visible[topic]
		if !known {
			may = s.opts.MayDescribe(caller, topic)
			visible[topic] = may
		}
		return !may
	}
}

// selection counts the connections that match a query, and keeps the busiest.
type selection struct {
	query   connections.Query
	caller  connections.Connection
	total   int
	busiest []connections.Connection
	summary connections.Summary
}

func (s *selection) matches(c *connections.Connection) bool {
	own := c.User == s.caller.User && c.ClientID == s.caller.ClientID && c.IP == s.caller.IP
	return s.query.Matches(c) && (!own || !s.query.OmitOwn)
}

func (s *selection) addClosed(info server.ClosedInfo) {
	c := connections.Connection{User: bounded(info.User), ClientID: bounded(info.ClientID), IP: info.Host, Traffic: traffic(info.Rates)}
	if s.matches(&c) {
		s.summary.AddClosed(&c, info.Connections)
	}
}

func (s *selection) add(c *connections.Connection) {
	if !s.matches(c) {
		return
	}
	s.total++
	s.summary.Add(c)
	s.busiest = append(s.busiest, *c)
	if len(s.busiest)/2 > min(s.query.Limit, connections.MaxListed) {
		s.busiest = connections.Busiest(s.busiest, s.query.Limit)
	}
}

func (s *selection) listing() connections.Listing {
	return connections.Listing{
		Total:       s.total,
		Connections: fitting(connections.Busiest(s.busiest, s.query.Limit), maxListedBytes),
		Summary:     fitting(s.summary.Clients(), maxSummarizedBytes),
		Users:       fitting(s.summary.Users(), maxUsersBytes),
	}
}

// fitting returns the first rows whose JSON has at most limit bytes.
func fitting[Row any](rows []Row, limit int) []Row {
	for i := range rows {
		text, _ := json.Marshal(&rows[i]) // numbers and strings cannot fail
		limit -= len(text) + len(",")
		if limit < 0 {
			return rows[:i]
		}
	}
	return rows
}
