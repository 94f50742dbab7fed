package login

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"millrace/broker/meta"
	"millrace/net/server"
	"millrace/net/wait"
)

const (
	// commitTimeout bounds the wait of a login or a logout for the controller. It outlasts an election.
	commitTimeout = 5 * time.Second
	// catchUpTimeout bounds the wait for the metadata of a session that another node has just started.
	catchUpTimeout = 2 * time.Second
	// maxWaitingLogouts keeps invented cookies from taking all the turns that logouts share with the login form.
	maxWaitingLogouts = 4
	// extendAfter is the least time between two extensions of a session, each of which is a commit.
	extendAfter = 5 * time.Minute
)

// Metadata is the part of a meta.Store that sessions read.
type Metadata interface {
	Image() *meta.Image
	AwaitApplied(ctx context.Context, version int64) error
}

// Cluster is where sessions are kept for all nodes.
type Cluster struct {
	Metadata Metadata
	Change   func(context.Context, meta.HTTPSession) error // as cluster.Client.ChangeHTTPSession
	// Credential returns a text that changes with the password of a principal, or with the provider that vouches for it.
	// It must be quick.
	Credential func(server.Principal) string
	Running    context.Context // ends when the node stops
	Logger     *slog.Logger
}

// storedLogin is meta.HTTPSession.Login. The names in the tags must not change.
type storedLogin struct {
	Name      string   `json:"name"`
	Roles     []string `json:"roles,omitempty"`
	Mechanism string   `json:"mechanism"`
	ExpiresMs int64    `json:"expires_ms"`
	// Credential is a hash of the cookie and of Cluster.Credential. Without the cookie it allows no guess at a password.
	Credential string `json:"credential"`
}

// sharedSessions holds the sessions that are valid on every node. A cookie is VERSION.SECRET, where VERSION is that of
// metadata which has the session.
type sharedSessions struct {
	Cluster
	extending, ending sync.Map // the IDs of the sessions with such a change under way
	waitingLogouts    atomic.Int32
}

func sessionID(cookie string) string {
	_, secret, _ := strings.Cut(cookie, ".")
	return publicHash(secret)
}

func (s *sharedSessions) credentialHash(cookie string, p server.Principal) string {
	_, secret, _ := strings.Cut(cookie, ".")
	return publicHash(secret + " " + s.Credential(p))
}

func (s *sharedSessions) change(ctx context.Context, session meta.HTTPSession) error {
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	return s.Change(ctx, session)
}

// start returns the cookie of a new session, or "" if the cluster has not stored it. It fails if the cluster never would.
func (s *sharedSessions) start(ctx context.Context, l Login) (cookie string, _ error) {
	cookie, p := "."+rand.Text(), l.Principal
	stored, _ := json.Marshal(storedLogin{p.Name, p.Roles, p.Mechanism, l.Expires.UnixMilli(), s.credentialHash(cookie, p)}) // cannot fail
	if !l.Valid() {                                                                                                          // the hash may be that of a password which has replaced the checked one
		return "", nil
	}
	session := meta.HTTPSession{ID: sessionID(cookie), UntilMs: time.Now().Add(sessionIdle).UnixMilli(), Owner: publicHash(p.Name), Login: string(stored)}
	if session.TooLarge() {
		s.Logger.Warn("refused a console session because its user has too many roles", "principal", p.Name, "roles", len(p.Roles))
		return "", ErrTooManyRoles
	}
	if err := s.change(ctx, session); err != nil {
		s.Logger.Warn("failed to store a console session in the cluster; it is valid only on this node", "principal", p.Name, "err", err)
		return "", nil
	}
	return strconv.FormatInt(s.Metadata.Image().Version, 10) + cookie, nil
}

// isBehind reports whether this node's metadata is older than a cookie.
func (s *sharedSessions) isBehind(cookie string) (version int64, behind bool) {
	text, _, _ := strings.Cut(cookie, ".")
	version, err := strconv.ParseInt(text, 10, 64)
	return version, err == nil && version > s.Metadata.Image().Version
}

// catchUp waits briefly until this node's metadata is as new as a cookie.
func (s *sharedSessions) catchUp(ctx context.Context, cookie string) {
	if version, behind := s.isBehind(cookie); behind {
		ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
		defer cancel()
		_ = s.Metadata.AwaitApplied(ctx, version) // otherwise the session is not found
	}
}

// find returns the login of a stored session, and whether it is valid on this node.
func (s *sharedSessions) find(cookie string) (l Login, session meta.HTTPSession, valid bool) {
	var stored storedLogin
	session, exists := s.Metadata.Image().HTTPSession(sessionID(cookie))
	if !exists || json.Unmarshal([]byte(session.Login), &stored) != nil {
		return Login{}, meta.HTTPSession{}, false
	}
	l.Principal = server.Principal{Name: stored.Name, Roles: stored.Roles, Mechanism: stored.Mechanism}
	l.Expires, l.Session = time.UnixMilli(stored.ExpiresMs), true
	_, ending := s.ending.Load(session.ID)
	return l, session, !ending && l.Valid() && time.Now().UnixMilli() < session.UntilMs && stored.Credential == s.credentialHash(cookie, l.Principal)
}

// use returns the login of a valid session, and extends the session in the background.
func (s *sharedSessions) use(ctx context.Context, cookie string) (Login, bool) {
	s.catchUp(ctx, cookie)
	l, session, valid := s.find(cookie)
	if !valid {
		return Login{}, false
	}
	if until := time.Now().Add(sessionIdle); until.Sub(time.UnixMilli(session.UntilMs)) >= extendAfter {
		s.extend(meta.HTTPSession{ID: session.ID, UntilMs: until.UnixMilli()})
	}
	l.Revoked = func() bool {
		_, _, valid := s.find(cookie)
		return !valid
	}
	return l, true
}

func (s *sharedSessions) extend(session meta.HTTPSession) {
	if _, underWay := s.extending.LoadOrStore(session.ID, true); underWay {
		return
	}
	go func() {
		defer s.extending.Delete(session.ID)
		if s.change(s.Running, session) != nil {
			wait.Sleep(s.Running.Done(), commitTimeout) // then a request tries again
		}
	}()
}

// end ends a session on this node at once. If the controller does not answer in time, it returns ErrLogoutNotStored and keeps
// trying in the background, which a restart ends.
func (s *sharedSessions) end(ctx context.Context, cookie string) (l Login, existed bool, _ error) {
	if s.waitingLogouts.Add(1) <= maxWaitingLogouts {
		s.catchUp(ctx, cookie)
	}
	s.waitingLogouts.Add(-1)
	_, behind := s.isBehind(cookie)
	l, session, _ := s.find(cookie)
	if session.ID == "" && behind {
		return Login{}, false, ErrLogoutNotStored
	}
	if session.ID == "" {
		return Login{}, false, nil
	}
	if _, underWay := s.ending.LoadOrStore(session.ID, true); underWay {
		return Login{}, false, ErrLogoutNotStored
	}
	removal := meta.HTTPSession{ID: session.ID}
	err := s.change(s.Running, removal) // also if the browser leaves
	if err == nil {
		s.ending.Delete(session.ID)
		return l, true, nil
	}
	s.Logger.Warn("failed to end a console session on the other nodes; retrying", "principal", l.Principal.Name, "err", err)
	go func() {
		for l.Valid() && s.change(s.Running, removal) != nil {
			if !wait.Sleep(s.Running.Done(), time.Second) {
				return
			}
		}
		s.ending.Delete(session.ID)
	}()
	return l, true, ErrLogoutNotStored
}
