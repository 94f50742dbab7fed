package connections

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"millrace/broker/base/extension"
)

// Limits of a Listing.
const (
	MaxListed     = 20000 // connections
	MaxSummarized = 1000  // rows of the summary
	MaxSources    = 3     // addresses in one row of the summary
)

// ListCall lists the connections of one broker.
var ListCall = extension.Call[Query, Listing]{Type: 120, Needs: extension.DescribeCluster}

// CloseCall closes a connection. Its handler reports to the audit log.
var CloseCall = extension.Call[CloseQuery, Connection]{Type: 121, Needs: extension.AlterCluster, AuditedAs: "CloseConnection"}

// Query selects connections. An empty field selects all. A text that ends with * is a prefix.
type Query struct {
	User     string `json:"user,omitempty"`
	ClientID string `json:"client_id,omitempty"`
	IP       string `json:"ip,omitempty"`
	Topic    string `json:"topic,omitempty"` // one of the recent topics
	Node     *int32 `json:"-"`               // the only broker to ask
	Limit    int    `json:"limit"`           // the number of connections to list, at most MaxListed; the summary counts all
	// OmitOwn leaves out the connections that have the caller's user, address and client ID.
	OmitOwn bool `json:"omit_own,omitempty"`
}

// Matches reports whether q selects a connection, regardless of its node.
func (q Query) Matches(c *Connection) bool {
	isTopic := func(name string) bool { return matches(q.Topic, name) }
	return matches(strings.TrimPrefix(q.User, "User:"), c.User) && matches(q.ClientID, c.ClientID) && matchesIP(q.IP, c.IP) &&
		(q.Topic == "" || slices.ContainsFunc(c.Produced, isTopic) || slices.ContainsFunc(c.Fetched, isTopic))
}

// matchesIP is matches for a pattern that may also be a range such as 10.0.0.0/8.
func matchesIP(pattern, ip string) bool {
	network, err := netip.ParsePrefix(pattern)
	if err != nil {
		return matches(pattern, ip)
	}
	address, _ := netip.ParseAddr(ip) // no range contains an invalid address
	return network.Contains(address)
}

func matches(pattern, text string) bool {
	prefix, isPrefix := strings.CutSuffix(pattern, "*")
	return pattern == "" || pattern == text || isPrefix && strings.HasPrefix(text, prefix)
}

// Traffic is the mean of the last 10 to 20 seconds.
type Traffic struct {
	Requests float64 `json:"requests_per_second"`
	BytesIn  int64   `json:"bytes_in_per_second"`
	BytesOut int64   `json:"bytes_out_per_second"`
}

// busiestFirst orders by bytes, and then by requests.
func busiestFirst(a, b Traffic) int {
	return cmp.Or(cmp.Compare(b.BytesIn+b.BytesOut, a.BytesIn+a.BytesOut), cmp.Compare(b.Requests, a.Requests))
}

// Connection is an open connection. Its client has chosen ClientID, Software and SoftwareVersion.
type Connection struct {
	ID              string `json:"id"` // see ID
	Node            int32  `json:"node"`
	User            string `json:"user"`      // ANONYMOUS unless the client has authenticated
	ClientID        string `json:"client_id"` // of the latest request
	IP              string `json:"ip"`
	Port            uint16 `json:"port,omitempty"` // 0 for a caller of the console or the HTTP API
	Listener        string `json:"listener"`
	Software        string `json:"software,omitempty"`
	SoftwareVersion string `json:"software_version,omitempty"`
	AgeMs           int64  `json:"age_ms"`
	IdleMs          int64  `json:"idle_ms"` // since the last byte in either direction
	// Produced and Fetched are the topics whose records the connection has carried recently.
	Produced []string `json:"produced_topics,omitempty"`
	Fetched  []string `json:"fetched_topics,omitempty"`
	Traffic
	Throttled   bool  `json:"throttled"`    // a quota has delayed the connection in the last 10 seconds
	ThrottledMs int64 `json:"throttled_ms"` // the sum of all such delays
}

// Listing is the answer of one broker, or of all.
type Listing struct {
	Total       int          `json:"total"`       // the connections that match, including those that are not listed
	Connections []Connection `json:"connections"` // the busiest first
	Summary     []Client     `json:"summary"`     // the client with most connections first
	Users       []Client     `json:"users"`       // likewise, with one row for each user
	Unanswered  []Failure    `json:"unanswered,omitempty"`
}

// Failure says why the connections of a broker are missing.
type Failure struct {
	Node  int32  `json:"node"`
	Error string `json:"error"`
}

// Busiest sorts connections by their traffic, and returns the first limit of them.
func Busiest(all []Connection, limit int) []Connection {
	slices.SortFunc(all, func(a, b Connection) int {
		return cmp.Or(busiestFirst(a.Traffic, b.Traffic), cmp.Compare(a.AgeMs, b.AgeMs), strings.Compare(a.ID, b.ID))
	})
	return all[:min(len(all), max(limit, 0), MaxListed)]
}

// CloseQuery names the connection to close. Its answer is the Connection.
type CloseQuery struct {
	ID string `json:"id"`
}
