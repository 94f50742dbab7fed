package cost

import (
	"fmt"
	"math"

	"millrace/net/wire"
)

// Bound is the most that one request of an API may cost.
type Bound struct {
	RequestBytes  int // the encoded body
	Items         int // the elements of all arrays together
	NameBytes     int // one name or ID
	NameUseBytes  int // all names, each counted once more for every item that it applies to
	ResponseBytes int // the response in memory, which is more than its encoding; without fetched records

	Work Work
	// MinCharge is charged to the user at least, for a handler that collects much data whatever the request says.
	MinCharge int
}

// Work says how a handler spends its time, and so which memory it is charged for, and for how long.
type Work int

const (
	// Computes is a handler that soon returns, and then needs the request no more. It may reply later.
	Computes Work = iota
	// Defers is a handler that soon returns, keeps the request during a write, and then always replies.
	Defers
	// Waits is a handler that blocks on a disk, a timer or another node. It delays only other handlers of this kind.
	Waits
	// Lists is a handler that builds a response of unknown size from the node's state, without waiting. Memory for
	// the largest response is reserved before it is called.
	Lists
)

// MaxResponseBytes is the largest ResponseBytes of any class.
const MaxResponseBytes = 256 << 20

// minResponseBytes is the least to which a node's memory limit reduces MaxResponseBytes.
const minResponseBytes = 32 << 20

// maxRequestBytes is also the limit of the network layer for requests other than Produce.
const maxRequestBytes = 8 << 20

// The classes of APIs.
var (
	// Single is for a request about one thing, with a small response.
	Single = class(256<<10, 100, 1<<20)
	// Filter is for a request with a few conditions, which are compared with much of the node's state.
	Filter = class(256<<10, 100, MaxResponseBytes)
	// Opaque is for a request that carries bytes for another party: SASL messages, metrics, and members' metadata.
	Opaque = class(maxRequestBytes, 100, MaxResponseBytes)
	// Entities is for a list of groups, members, transactions, users, ACLs or quotas.
	Entities = class(maxRequestBytes, 50_000, MaxResponseBytes)
	// Topics is for a list of topics or of resources with their configs, and for a group's offsets, which cost more.
	Topics = class(maxRequestBytes, 125_000, MaxResponseBytes)
	// Partitions has room for 100,000 partitions, each of another topic.
	Partitions = class(maxRequestBytes, wire.MaxItems, MaxResponseBytes)
	// Records is for Produce, whose size is limited by socket.request.max.bytes.
	Records = class(math.MaxInt32, wire.MaxItems, MaxResponseBytes)
	// Replicas has room for 100,000 partitions with their replicas.
	Replicas = class(maxRequestBytes, 500_000, MaxResponseBytes)
)

// class returns a Bound with the limits for names, which are the same for all APIs.
func class(requestBytes, items, responseBytes int) Bound {
	return Bound{RequestBytes: requestBytes, Items: items, NameBytes: wire.MaxNameBytes, NameUseBytes: wire.MaxNameUseBytes, ResponseBytes: responseBytes}
}

// That returns b for a handler that does work of the kind w.
func (b Bound) That(w Work) Bound {
	b.Work = w
	return b
}

// Collecting returns b for a handler that waits while data on all partitions or ACLs is collected.
func (b Bound) Collecting() Bound {
	b.Work, b.MinCharge = Waits, 4<<20
	return b
}

// Declared reports whether every limit is set.
func (b Bound) Declared() bool {
	return min(b.RequestBytes, b.Items, b.NameBytes, b.NameUseBytes, b.ResponseBytes) > 0
}

// Check returns the first limit that a request exceeds, or nil.
func (b Bound) Check(s Size) *Excess {
	switch {
	case s.Bytes > b.RequestBytes:
		return &Excess{RequestBytes, b.RequestBytes}
	case s.Items > b.Items:
		return &Excess{Items, b.Items}
	case s.LongestName > b.NameBytes:
		return &Excess{NameBytes, b.NameBytes}
	case s.NameUse > b.NameUseBytes:
		return &Excess{NameUseBytes, b.NameUseBytes}
	}
	return nil
}

// Limit names a limit of a Bound in messages, log lines and metrics.
type Limit string

// The limits of a Bound.
const (
	RequestBytes  Limit = "request_bytes"
	Items         Limit = wire.ItemsLimit
	NameBytes     Limit = wire.NameBytesLimit
	NameUseBytes  Limit = wire.NameUseBytesLimit
	ResponseBytes Limit = "response_bytes"
)

// Excess is a limit that a request has exceeded.
type Excess struct {
	Limit Limit
	Max   int
}

// Message returns the explanation for the client.
func (e *Excess) Message() string {
	advice := "Split it into smaller requests."
	switch {
	case e.Limit == NameBytes:
		advice = "Use shorter names."
	case e.Limit == ResponseBytes && e.Max >= minResponseBytes && e.Max < MaxResponseBytes:
		advice = "Ask for less at once, or raise the broker's memory limit."
	}
	return fmt.Sprintf("The request exceeds the broker's limit %s=%d. %s", e.Limit, e.Max, advice)
}
