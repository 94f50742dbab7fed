package badrequest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/metrics"
	"millrace/broker/security/quota"
	"millrace/net/server"
	"millrace/net/wire"
)

const (
	// interval is how long a repeated refusal stays out of the log.
	interval = time.Minute
	// maxLinesPerKind bounds the lines per interval for one kind of refusal, however many clients and topics cause it.
	maxLinesPerKind = 20
	// MaxNameBytes truncates names that clients choose. It is longer than any legal topic name.
	MaxNameBytes = 256
)

// Log tells the operator why clients are refused. In each interval it logs a refusal once per client and
// subject, and at most maxLinesPerKind times in all, so one kind of refusal can neither fill the log nor hide another.
// Its methods may be called from any goroutine, including event loops.
type Log struct {
	log *slog.Logger
	now func() time.Time

	mu     sync.Mutex
	start  time.Time                 // of the current interval
	logged map[string]map[cause]bool // by kind of refusal

	overLimit map[apiLimit]int64 // requests since the start of the node
}

// apiLimit names one limit of one API.
type apiLimit struct {
	key   int16
	limit string
}

// cause identifies repetitions of a refusal.
type cause struct {
	clientID, host string
	subject        string // an API, a topic or a transactional ID
}

// NewLog returns a Log that writes to log.
func NewLog(log *slog.Logger, now func() time.Time) *Log {
	return &Log{log: log, now: now, logged: map[string]map[cause]bool{}, overLimit: map[apiLimit]int64{}}
}

// Admit reports whether a refusal should be logged, and records it if so. Kinds must come from a bounded set.
func (l *Log) Admit(kind string, c server.Client, subject string) bool {
	key, now := cause{c.ID, c.Host, subject}, l.now()
	l.mu.Lock()
	if now.Sub(l.start) >= interval {
		l.start = now
		clear(l.logged)
	}
	causes := l.logged[kind]
	if causes[key] || len(causes) > maxLinesPerKind {
		l.mu.Unlock()
		return false
	}
	if causes == nil {
		causes = map[cause]bool{}
		l.logged[kind] = causes
	}
	causes[key] = true
	overLimit := len(causes) > maxLinesPerKind
	l.mu.Unlock()
	if overLimit {
		l.log.Warn("too many refused requests; suppressing messages of this kind for up to a minute", "kind", kind)
	}
	return !overLimit
}

// UnsupportedAPI logs a request for an API that the broker does not implement.
func (l *Log) UnsupportedAPI(r *server.Request) {
	c, name := r.Client(), kmsg.NameForKey(r.Header.APIKey)
	if l.Admit("unsupported API", c, name) {
		l.log.Warn("unsupported API; closing the connection", "client", c.ID, "host", c.Host, "listener", c.Listener.Name,
			"api", name, "api_key", r.Header.APIKey, "version", r.Header.APIVersion)
	}
}

// UnsupportedVersion logs a request whose version is outside the supported range.
func (l *Log) UnsupportedVersion(r *server.Request, min, max int16) {
	c, name := r.Client(), kmsg.NameForKey(r.Header.APIKey)
	if l.Admit("unsupported API version", c, name) {
		l.log.Warn("unsupported API version; closing the connection", "client", c.ID, "host", c.Host,
			"api", name, "version", r.Header.APIVersion, "supported_versions", fmt.Sprintf("%d-%d", min, max))
	}
}

// OverLimit counts and logs a request that was refused because of a limit. limit is the limit's name, which becomes the
// label of a metric, and size is its value. Each user gets one line per interval for each API and limit.
func (l *Log) OverLimit(c server.Client, key int16, limit string, size int64) {
	l.mu.Lock()
	l.overLimit[apiLimit{key, limit}]++
	l.mu.Unlock()
	user, name := c.User().String(), kmsg.NameForKey(key)
	if l.Admit("over limit "+limit, server.Client{ID: user}, name) {
		l.log.Warn("refused a request that exceeds a limit", "user", user, "client", c.ID, "host", c.Host, "api", name, "limit", limit, "max", size)
	}
}

// Malformed logs a request that could not be decoded.
func (l *Log) Malformed(r *server.Request, err error) {
	if e, ok := errors.AsType[*wire.LimitError](err); ok {
		l.OverLimit(r.Client(), r.Header.APIKey, e.Limit, int64(e.Max))
		return
	}
	c, name := r.Client(), kmsg.NameForKey(r.Header.APIKey)
	if l.Admit("malformed request", c, name) {
		l.log.Warn("malformed request; closing the connection", "client", c.ID, "host", c.Host,
			"api", name, "version", r.Header.APIVersion, "err", err)
	}
}

// BatchRejected logs a produced batch that was answered with an error code. reason may be empty.
func (l *Log) BatchRejected(r *server.Request, topic string, partition int32, code int16, reason string) {
	c, err := r.Client(), kerr.TypedErrorForCode(code)
	topic = truncateName(topic)
	if !l.Admit(err.Message, c, topic) {
		return
	}
	reason = cmp.Or(reason, err.Description)
	level := slog.LevelWarn
	if err == kerr.NotLeaderForPartition { // this is how producers learn of a new leader
		level = slog.LevelInfo
	}
	l.log.Log(context.Background(), level, "rejected a produced batch", "client", c.ID, "host", c.Host,
		"topic", topic, "partition", partition, "code", err.Message, "reason", reason, "user", c.Principal.Name)
}

// MemberRefused logs a client that cannot join a group.
func (l *Log) MemberRefused(c server.Client, group, reason string) {
	group = truncateName(group)
	if l.Admit("refused member", c, group) {
		l.log.Warn("refused a member of a group", "client", c.ID, "host", c.Host, "group", group, "reason", reason, "user", c.Principal.Name)
	}
}

// NotForwarded logs a request that the active controller has not answered.
func (l *Log) NotForwarded(c server.Client, key int16, err error) {
	name := kmsg.NameForKey(key)
	if l.Admit("not forwarded", c, name) {
		l.log.Warn("failed to forward a request to the controller", "client", c.ID, "host", c.Host, "api", name, "err", err)
	}
}

// RefusedPeer logs a node whose connection to the inter-broker listener was not accepted.
func (l *Log) RefusedPeer(c server.Client, err error) {
	if l.Admit("refused node", c, "") {
		l.log.Warn("refused a connection from another node", "host", c.Host, "err", err)
	}
}

func truncateName(name string) string {
	if len(name) > MaxNameBytes {
		return name[:MaxNameBytes] + "..."
	}
	return name
}

// Throttled logs that a client has exceeded a quota, at most once a minute for each.
func (l *Log) Throttled(t quota.Throttle) {
	c := server.Client{ID: t.ClientID}
	if t.Address.IsValid() {
		c.Host = t.Address.String()
	}
	if l.Admit(t.Kind.String(), c, t.User) {
		l.log.Info("quota exceeded", "quota", t.Kind.String(), "limit", t.Rate,
			"user", t.User, "client_id", t.ClientID, "ip", c.Host, "wait", t.Wait.Round(time.Millisecond))
	}
}

// Metric returns the count of the requests that exceeded a limit.
func (l *Log) Metric() metrics.Metric {
	return metrics.Metric{
		Name: "requests_over_limit_total", Kind: metrics.Counter, Labels: []string{"api", "limit"},
		Help: "Requests that were refused because they exceeded a limit, by API and limit. The log names the users.",
		Read: func(emit func(float64, ...string)) {
			l.mu.Lock()
			counts := maps.Clone(l.overLimit)
			l.mu.Unlock()
			for k, n := range counts {
				emit(float64(n), kmsg.NameForKey(k.key), k.limit)
			}
		},
	}
}
