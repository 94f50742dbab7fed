package audit

import (
	"hash/maphash"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/meta"
	"millrace/net/server"
	"millrace/net/wait"
	"millrace/net/wire"
)

// inEffect holds the outcomes with which a change has taken effect, or may have. A client can cause some of the errors on
// purpose, for example with a timeout of zero.
var inEffect = map[string]bool{
	Success:                                   true,
	kerr.RequestTimedOut.Message:              true,
	kerr.UnknownServerError.Message:           true,
	kerr.NotLeaderForPartition.Message:        true,
	kerr.NotEnoughReplicasAfterAppend.Message: true,
	kerr.KafkaStorageError.Message:            true,
	kerr.NotCoordinator.Message:               true,
	kerr.CoordinatorNotAvailable.Message:      true,
}

func tookEffect(code int16) bool { return inEffect[outcome(code)] }

// continued ends a Detail that goes on in the next resource, and begins that resource's Detail.
const continued = "..."

// changeReport turns the resources of one request into events. It leaves out nothing of a change that took effect.
type changeReport struct {
	log     *Log
	client  server.Client
	request string

	seen          map[uint64]bool // the hashes of the resources so far; a request can repeat one in a few bytes
	name, written string          // the name of the last resource, and its form in events
	pending       []Resource
}

var resourceSeed = maphash.MakeSeed()

func (l *Log) newReport(c server.Client, request string) *changeReport {
	return &changeReport{log: l, client: c, request: request, seen: map[uint64]bool{}}
}

// add reports a resource. One that was not changed counts as a failure, because a client needs no rights to send the request.
func (c *changeReport) add(r Resource) {
	if !inEffect[r.Outcome] {
		c.log.fail(c.client, failure{eventType: Change, operation: c.request, resource: r.bounded()})
		return
	}
	name, isNew := r.Name, r.Name != c.name
	if isNew {
		c.name, c.written = name, strings.Clone(wire.Identifier(name))
	}
	r.Name = c.written
	if isNew && r.Name != name {
		c.addOnce(Resource{r.Type, r.Name, "name=" + strconv.Quote(name), r.Outcome})
	}
	c.addOnce(r)
}

func (c *changeReport) addOnce(r Resource) {
	hash := maphash.Comparable(resourceSeed, r)
	if c.seen[hash] {
		return
	}
	c.seen[hash] = true
	if r.Type == topic && r.Name == meta.AuditLog { // the change may delete its own event, or keep it from being written
		c.log.log.Warn("a client has changed the audit topic", "principal", c.client.Principal.Name, "address", c.client.Host,
			"operation", c.request, "detail", cut(r.Detail, maxDetailBytes))
	}
	rest, prefix := r.Detail, ""
	for len(rest) > maxDetailBytes {
		n := splitAt(rest)
		c.push(Resource{r.Type, r.Name, prefix + rest[:n] + continued, r.Outcome})
		rest, prefix = rest[n:], continued
	}
	c.push(Resource{r.Type, r.Name, strings.Clone(prefix + rest), r.Outcome})
}

// splitAt returns where to split a Detail that is too long: after an item of a list, or else between two characters.
func splitAt(detail string) int {
	if i := strings.LastIndex(detail[:maxDetailBytes], separator); i >= 0 {
		return i + len(separator)
	}
	n := maxDetailBytes
	for n > maxDetailBytes-utf8.UTFMax && !utf8.RuneStart(detail[n]) {
		n--
	}
	return n
}

func (c *changeReport) push(r Resource) {
	c.pending = append(c.pending, r)
	if len(c.pending) == maxResources {
		c.flush()
	}
}

// flush queues the pending resources as one event.
func (c *changeReport) flush() {
	if len(c.pending) == 0 {
		return
	}
	e := Event{Type: Change, Actor: actorOf(c.client), Operation: c.request, Resources: c.pending, Count: 1, user: c.client.User()}
	own(&e.ClientID)
	c.pending = nil
	l := c.log
	l.mu.Lock()
	e.Time = time.Now()
	l.backlog.push(&l.backlog.changes, e)
	l.mu.Unlock()
	wait.Wake(l.reported)
}
