package broker

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"millrace/broker/config"
	"millrace/broker/metrics"
	"millrace/broker/security/audit"
	"millrace/broker/security/replays"
	"millrace/net/kerberos"
	"millrace/net/sasl"
	"millrace/net/server"
)

// logins holds the authenticators of a node's SASL listeners, and reports the logins on them.
type logins struct {
	credentials    *credentials
	authenticators map[string]*sasl.Authenticator // by listener; immutable
	replays        *replays.Guard
	failureDelay   time.Duration
	audit          *audit.Log
	badRequests    *badRequestLog

	mu     sync.Mutex
	counts map[loginKind]int64 // guarded by mu
}

// loginKind holds the labels of the login counter.
type loginKind struct{ listener, mechanism, result string }

// The results of a loginKind.
const (
	loginSucceeded = "success"
	loginRepeated  = "reauthentication"
	loginFailed    = "failure"
	loginExpired   = "session_expired"
)

// startLogins needs no metadata, so nodes can log in at each other before they have any.
func (b *Broker) startLogins() error {
	cfg := b.config
	l := &logins{
		credentials:    &credentials{initial: sasl.NewUserList(cfg.InitialUsers()), tokenKey: cfg.DelegationTokens().SecretKey, clock: b.clock},
		authenticators: map[string]*sasl.Authenticator{}, counts: map[loginKind]int64{},
		failureDelay: cfg.FailedLoginDelay(), audit: b.audit, badRequests: b.badRequests, replays: replays.New(b.log),
	}
	var errs []error
	var seen kerberos.ReplayCache // one for all listeners, which may share a principal
	for _, name := range cfg.SASLListeners() {
		o, err := cfg.SASL(name)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		o.Credentials = l.credentials
		if o.OAuth != nil {
			o.OAuth.Logger = b.log.With(slog.String("listener", name))
		}
		if o.Kerberos != nil {
			o.Kerberos.Replays, o.Kerberos.Confirm, o.Kerberos.Logger = &seen, l.replays.Confirm, b.log.With(slog.String("listener", name))
		}
		if l.authenticators[name], err = sasl.NewAuthenticator(o); err != nil {
			errs = append(errs, fmt.Errorf("listener %s: %w", name, err))
			continue
		}
		if k := l.authenticators[name].Kerberos(); k != nil {
			l.replays.AddListener(k.KeyIDs(), cfg.ProtocolOf(name) == config.SASLPlaintext)
			b.log.Info("listener accepts Kerberos tickets", "listener", name, "principal", k.Principal(), "default_realm", k.DefaultRealm())
		}
		for _, mechanism := range o.Mechanisms { // so that the first failure is an increase
			l.counts[loginKind{name, mechanism, loginSucceeded}], l.counts[loginKind{name, mechanism, loginFailed}] = 0, 0
		}
	}
	b.logins = l
	return errors.Join(errs...)
}

// warnOfReplacedInitialUsers names the initial users that differ from the stored ones. An operator who edits them expects
// the old password to stop working.
func (b *Broker) warnOfReplacedInitialUsers() {
	if b.logins.credentials.stored() == nil {
		return
	}
	var names []string
	for _, u := range b.config.InitialUsers() {
		if stored, exists := b.logins.credentials.Credential(u.Mechanism, u.Name); !exists || !u.Matches(stored) {
			names = append(names, u.Name)
		}
	}
	if len(names) > 0 {
		b.log.Warn("the configured SCRAM users apply only to a new cluster; the STORED USERS AND PASSWORDS REMAIN IN EFFECT until `millrace user` changes them",
			"differing_users", slices.Compact(slices.Sorted(slices.Values(names))))
	}
}

// warnOfListenersWithoutUsers needs the metadata, which may have SCRAM users.
func (b *Broker) warnOfListenersWithoutUsers() {
	for _, name := range b.config.SASLListeners() {
		if b.config.NeedsStoredUsers(name) && b.logins.credentials.stored() == nil {
			b.log.Warn(config.NoUsersMessage, "listener", name)
		}
	}
}

// authenticator returns the authenticator of a listener, or nil if the listener does not use SASL.
func (l *logins) authenticator(listener string) *sasl.Authenticator {
	return l.authenticators[strings.ToUpper(listener)]
}

func (l *logins) count(listener, mechanism, result string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.counts[loginKind{listener, mechanism, result}]++
}

func (l *logins) metric() metrics.Metric {
	return metrics.Metric{
		Name: "sasl_logins_total", Help: "SASL logins of clients, and sessions that expired without one.", Kind: metrics.Counter,
		Labels: []string{"listener", "mechanism", "result"},
		Read: func(emit func(float64, ...string)) {
			l.mu.Lock()
			counts := maps.Clone(l.counts)
			l.mu.Unlock()
			for k, n := range counts {
				emit(float64(n), k.listener, k.mechanism, k.result)
			}
		},
	}
}

// failed reports a failed login. mechanism is an enabled one or empty. It does not block.
func (l *logins) failed(c server.Client, mechanism string, err error) {
	var user string
	if f, ok := errors.AsType[*sasl.Failure](err); ok {
		user = f.User[:min(len(f.User), maxNameBytes)]
	}
	l.count(c.Listener.Name, mechanism, loginFailed)
	l.audit.AuthenticationFailed(c, mechanism, user, err.Error())
	if l.badRequests.admit("failed login", c, user) {
		l.badRequests.log.Warn("authentication failed", "client", c.ID, "host", c.Host,
			"listener", c.Listener.Name, "mechanism", mechanism, "user", user, "reason", err.Error())
	}
}

// expired reports a client that has not logged in again in time. It does not block.
func (l *logins) expired(c server.Client) {
	l.count(c.Listener.Name, c.Principal.Mechanism, loginExpired)
	if l.badRequests.admit("expired session", c, c.Principal.Name) {
		l.badRequests.log.Info("session expired without re-authentication; closing the connection", "client", c.ID, "host", c.Host,
			"listener", c.Listener.Name, "principal", c.Principal.Name)
	}
}
