package audit

import (
	"strings"
	"time"

	"millrace/net/fair"
	"millrace/net/server"
)

// The types of events.
const (
	LoginFailure = "authentication_failure"
	Denial       = "denial"
	Change       = "change"
	Dropped      = "events_dropped"
)

// Success is the Outcome of a resource that was changed.
const Success = "OK"

// Event is one record of the audit log.
type Event struct {
	Time time.Time `json:"time"`
	Node int32     `json:"node"`
	Type string    `json:"type"`
	Actor
	Operation string     `json:"operation,omitempty"` // an ACL operation, or the name of a request
	Resources []Resource `json:"resources,omitempty"`
	Reason    string     `json:"reason,omitempty"`
	Count     int64      `json:"count"` // the number of occurrences that the event stands for

	user fair.User // whose share of a queue the event takes
}

// Actor is the client that has caused an event.
type Actor struct {
	Principal string `json:"principal,omitempty"` // after a failed login, the name that the client has claimed
	Address   string `json:"address,omitempty"`
	Mechanism string `json:"mechanism,omitempty"`
	Delegated bool   `json:"delegation_token,omitempty"`
	Listener  string `json:"listener,omitempty"`
	ClientID  string `json:"client_id,omitempty"`
}

// Resource is the object of an event. No field may hold a secret.
type Resource struct {
	Type    string `json:"type"`
	Name    string `json:"name"`
	Detail  string `json:"detail,omitempty"`  // what was to be changed
	Outcome string `json:"outcome,omitempty"` // of a change: Success, or the name of an error code
}

// Clients choose most strings of an event, so their lengths are bounded. A failure is cut, and a change is split.
const (
	maxNameBytes   = 256
	maxDetailBytes = 2048
	// maxListed is the number of configs in the Detail of a refused change.
	maxListed = 100
	// maxResources is the number of resources in one event. A larger change becomes several events.
	maxResources = 50
)

func cut(s string, limit int) string { return s[:min(len(s), limit)] }

func actorOf(c server.Client) Actor {
	a := Actor{
		Principal: cut(c.Principal.Name, maxDetailBytes), Address: c.Host, Mechanism: cut(c.Principal.Mechanism, maxNameBytes),
		Delegated: c.Principal.Delegated, ClientID: cut(c.ID, maxNameBytes),
	}
	if c.Listener != nil {
		a.Listener = c.Listener.Name
	}
	return a
}

func (r Resource) bounded() Resource {
	r.Name, r.Detail = cut(r.Name, maxNameBytes), cut(r.Detail, maxDetailBytes)
	return r
}

// own replaces strings with copies. The originals may be views of a request, or the beginnings of much longer strings.
func own(texts ...*string) {
	for _, s := range texts {
		*s = strings.Clone(*s)
	}
}

// size estimates the memory that the event takes.
func (e *Event) size() int64 {
	n := 256 + len(e.Principal) + len(e.Mechanism) + len(e.ClientID) + len(e.Reason)
	for _, r := range e.Resources {
		n += 64 + len(r.Name) + len(r.Detail)
	}
	return int64(n)
}
