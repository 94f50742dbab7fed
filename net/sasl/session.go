package sasl

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/wire"
)

// The highest supported versions of SaslHandshake and SaslAuthenticate.
const (
	MaxHandshakeVersion    = 1
	MaxAuthenticateVersion = 2
)

type state uint8

const (
	awaitHandshake state = iota
	awaitMessage
	verifying
	authenticated
	closed
)

// Verdict says what to do with a request.
type Verdict uint8

const (
	Refuse    Verdict = iota // close the connection, because the request is not allowed in this state
	Expired                  // close the connection, because the client has not logged in again in time
	Discard                  // the connection is being closed already
	Serve                    // handle the request as on any other connection
	Handshake                // decode the request and call Session.Handshake
	Verify                   // call Session.Verify with the request's message, and then Session.Conclude
)

// Session is the authentication state of one connection. It is not safe for concurrent use, except as Verify says.
type Session struct {
	a         *Authenticator
	state     state
	mechanism string
	exchange  Exchange
	unframed  bool
	principal wire.Principal // zero until the first login
	expires   time.Time      // zero if the session does not expire
}

// NewSession returns the state of a new connection.
func (a *Authenticator) NewSession() *Session { return &Session{a: a} }

// Principal returns the identity of the latest login, or the zero Principal.
func (s *Session) Principal() wire.Principal { return s.principal }

// Mechanism returns the mechanism that the client has chosen, or "" if it has not chosen an enabled one.
func (s *Session) Mechanism() string { return s.mechanism }

// Unframed reports whether the client's next message comes without a request around it, as after SaslHandshake v0. Such
// a message is admitted as a SaslAuthenticate request, and is answered without a response around the challenge.
func (s *Session) Unframed() bool {
	return s.unframed && (s.state == awaitMessage || s.state == verifying)
}

// Admit must be called for every request, in the order of arrival. It does not allocate.
func (s *Session) Admit(key kmsg.Key, now time.Time) Verdict {
	verdict := Refuse
	switch s.state {
	case authenticated:
		switch {
		case s.expires.IsZero():
			return Serve
		case key == kmsg.SASLHandshake:
			return Handshake
		case now.Before(s.expires):
			return Serve
		}
		verdict = Expired
	case awaitHandshake:
		switch key {
		case kmsg.ApiVersions:
			return Serve
		case kmsg.SASLHandshake:
			return Handshake
		}
	case awaitMessage:
		if key == kmsg.SASLAuthenticate {
			s.state = verifying
			return Verify
		}
	case closed:
		return Discard
	}
	s.Close()
	return verdict
}

// Close makes the session discard all further requests.
func (s *Session) Close() { s.state = closed }

// Handshake chooses the mechanism. After a failure, the caller sends the response and closes the connection.
func (s *Session) Handshake(req *kmsg.SASLHandshakeRequest) (*kmsg.SASLHandshakeResponse, error) {
	resp := &kmsg.SASLHandshakeResponse{Version: req.Version, SupportedMechanisms: s.a.Mechanisms()}
	exchange, err := s.a.Start(req.Mechanism)
	switch {
	case err != nil:
		resp.ErrorCode = kerr.UnsupportedSaslMechanism.Code
	case s.state == authenticated && (req.Mechanism != s.mechanism || req.Version == 0):
		resp.ErrorCode = kerr.IllegalSaslState.Code
		err = &Failure{s.principal.User(), "re-authentication needs the same mechanism and SaslHandshake v1"}
	default:
		s.state, s.mechanism, s.exchange, s.unframed = awaitMessage, req.Mechanism, exchange, req.Version == 0
		return resp, nil
	}
	s.Close()
	return resp, err
}

// Outcome is the result of Verify.
type Outcome struct {
	challenge []byte
	login     *Login
	err       error
}

// Verify checks a client's message, and may block. It may run on another goroutine, concurrently with Admit and Close.
func (s *Session) Verify(ctx context.Context, message []byte) (o Outcome) {
	o.challenge, o.login, o.err = s.exchange.Step(ctx, message)
	return o
}

// Conclude applies the outcome of Verify. done means that the client is now authenticated. After a failure, the caller
// sends the response and closes the connection.
func (s *Session) Conclude(o Outcome, now time.Time) (resp *kmsg.SASLAuthenticateResponse, done bool, err error) {
	resp = &kmsg.SASLAuthenticateResponse{}
	switch {
	case o.err != nil:
		err = o.err
	case s.state != verifying:
		err = &Failure{Reason: "a request arrived before the login had ended"}
	case o.login == nil:
		s.state, resp.SASLAuthBytes = awaitMessage, o.challenge
		return resp, false, nil
	case s.principal.Authenticated() && (o.login.Principal.Name != s.principal.Name || o.login.Principal.Delegated != s.principal.Delegated):
		err = &Failure{o.login.Principal.User(), "re-authentication cannot change the principal"}
	default:
		s.state, s.exchange, s.principal, s.expires = authenticated, nil, o.login.Principal, time.Time{}
		lifetime := s.lifetime(o.login, now)
		if lifetime > 0 {
			s.expires = now.Add(lifetime)
		}
		resp.SASLAuthBytes, resp.SessionLifetimeMillis = o.challenge, lifetime.Milliseconds()
		return resp, true, nil
	}
	s.Close()
	resp.ErrorCode, resp.ErrorMessage = kerr.SaslAuthenticationFailed.Code, kmsg.StringPtr(s.failureMessage())
	return resp, false, err
}

// lifetime returns how long a session lasts, or 0 if it has no limit.
func (s *Session) lifetime(login *Login, now time.Time) time.Duration {
	limit := max(s.a.o.MaxSession[s.mechanism], 0)
	if login.Expires.IsZero() {
		return limit
	}
	remaining := max(login.Expires.Sub(now), time.Millisecond)
	if limit == 0 {
		return remaining
	}
	return min(limit, remaining)
}

// failureMessage returns the text for the client, which is the same for every reason. Applications match Kafka's texts.
func (s *Session) failureMessage() string {
	switch {
	case s.mechanism == Plain:
		return "Authentication failed: Invalid username or password"
	case s.mechanism == OAuthBearer:
		return `{"status":"invalid_token"}`
	case s.principal.Authenticated():
		return "Authentication failed during re-authentication due to invalid credentials with SASL mechanism " + s.mechanism
	}
	return "Authentication failed during authentication due to invalid credentials with SASL mechanism " + s.mechanism
}

// Decode decodes a SaslHandshake or SaslAuthenticate request, which may alias body. An error is a *Failure. Decode runs
// on an event loop, so it does not use kmsg, which would put any number of tagged fields in a map.
func Decode(h wire.RequestHeader, body []byte) (req kmsg.Request, err error) {
	r, highest := kbin.Reader{Src: body}, int16(MaxAuthenticateVersion)
	switch authenticate := (&kmsg.SASLAuthenticateRequest{Version: h.APIVersion}); {
	case h.APIKey == kmsg.SASLHandshake.Int16():
		req, highest = &kmsg.SASLHandshakeRequest{Version: h.APIVersion, Mechanism: r.String()}, MaxHandshakeVersion
	case authenticate.IsFlexible():
		req, authenticate.SASLAuthBytes = authenticate, r.CompactBytes()
	default:
		req, authenticate.SASLAuthBytes = authenticate, r.Bytes()
	}
	if h.APIVersion < 0 || h.APIVersion > highest || !r.Ok() {
		return nil, &Failure{Reason: "malformed request or unsupported version"}
	}
	return req, nil
}
