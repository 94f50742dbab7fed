package connections

import (
	"cmp"
	"math"
	"regexp"
	"slices"
	"strings"
)

// Client is the sum of the connections of one user with one client ID.
type Client struct {
	User string `json:"user"`
	// ClientID ends with * where the IDs have a serial number or a UUID. Libraries give each instance its own, such as
	// producer-17, so an application that leaks instances would otherwise have a row for each.
	ClientID    string `json:"client_id"`
	Connections int    `json:"connections"`
	Closed      int    `json:"closed"`    // the connections that have closed in the last 10 to 20 seconds; Traffic includes them
	Idle        int    `json:"idle"`      // the connections without traffic for IdleAfterMs
	Throttled   int    `json:"throttled"` // the connections that are throttled
	Traffic
	Sources []Source `json:"addresses"` // the addresses with most connections, open or closed
}

// IdleAfterMs is how long a connection has had no traffic when the summary counts it as idle.
const IdleAfterMs = 60000

// Source is the number of connections from one address. Each broker reports only its first MaxSources, so the sum for a
// cluster may be too low.
type Source struct {
	IP          string `json:"ip"`
	Connections int    `json:"connections"`
}

// TopAddress returns the address with most connections.
func (c Client) TopAddress() string {
	if len(c.Sources) == 0 {
		return ""
	}
	return c.Sources[0].IP
}

var instanceSuffix = regexp.MustCompile(`-(\d+$|[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-)`)

// commonID returns a client ID, or a prefix and * for one that names an instance.
func commonID(clientID string) string {
	at := instanceSuffix.FindStringIndex(clientID)
	if at == nil {
		return clientID
	}
	return clientID[:at[0]] + "-*"
}

// Summary adds up connections by user and client ID. The zero Summary is empty.
type Summary struct {
	clients map[clientKey]*Client
	sources map[sourceKey]int
}

type clientKey struct{ user, clientID string }

type sourceKey struct {
	client *Client
	ip     string
}

// Add counts a connection.
func (s *Summary) Add(c *Connection) {
	one := Client{User: c.User, ClientID: commonID(c.ClientID), Connections: 1, Traffic: c.Traffic, Sources: []Source{{c.IP, 1}}}
	if c.IdleMs >= IdleAfterMs {
		one.Idle = 1
	}
	if c.Throttled {
		one.Throttled = 1
	}
	s.Merge(one)
}

// AddClosed counts n connections that have closed. c has their user, client ID and address, and the sum of their traffic.
func (s *Summary) AddClosed(c *Connection, n int) {
	s.Merge(Client{User: c.User, ClientID: commonID(c.ClientID), Closed: n, Traffic: c.Traffic, Sources: []Source{{c.IP, n}}})
}

// MergeUsers counts rows of another summary, each for all client IDs of its user.
func (s *Summary) MergeUsers(rows []Client) {
	for _, c := range rows {
		c.ClientID = "*"
		s.Merge(c)
	}
}

// Merge counts a row of another summary.
func (s *Summary) Merge(c Client) {
	if s.clients == nil {
		s.clients, s.sources = map[clientKey]*Client{}, map[sourceKey]int{}
	}
	key := clientKey{c.User, c.ClientID}
	sum := s.clients[key]
	if sum == nil {
		sum = &Client{User: c.User, ClientID: c.ClientID}
		s.clients[key] = sum
	}
	sum.Connections += c.Connections
	sum.Closed += c.Closed
	sum.Idle += c.Idle
	sum.Throttled += c.Throttled
	sum.Requests = math.Round((sum.Requests+c.Requests)*100) / 100
	sum.BytesIn += c.BytesIn
	sum.BytesOut += c.BytesOut
	for _, source := range c.Sources {
		s.sources[sourceKey{sum, source.IP}] += source.Connections
	}
}

// Clients returns the MaxSummarized rows with most connections, open or closed, in that order.
func (s *Summary) Clients() []Client {
	rows := s.rows()
	return rows[:min(len(rows), MaxSummarized)]
}

// Users is Clients with one row for each user, whose ClientID is *. It also counts the rows that Clients leaves out.
func (s *Summary) Users() []Client {
	var users Summary
	users.MergeUsers(s.rows())
	return users.Clients()
}

func (s *Summary) rows() []Client {
	sources := make(map[*Client][]Source, len(s.clients))
	for key, n := range s.sources {
		sources[key.client] = append(sources[key.client], Source{key.ip, n})
	}
	rows := make([]Client, 0, len(sources))
	for _, c := range s.clients {
		from := sources[c]
		slices.SortFunc(from, func(a, b Source) int {
			return cmp.Or(cmp.Compare(b.Connections, a.Connections), strings.Compare(a.IP, b.IP))
		})
		row := *c
		row.Sources = from[:min(len(from), MaxSources)]
		rows = append(rows, row)
	}
	slices.SortFunc(rows, func(a, b Client) int {
		return cmp.Or(cmp.Compare(b.Connections+b.Closed, a.Connections+a.Closed), busiestFirst(a.Traffic, b.Traffic),
			strings.Compare(a.User, b.User), strings.Compare(a.ClientID, b.ClientID))
	})
	return rows
}
