package http

import (
	"context"
	"crypto/subtle"
	"crypto/tls"
	"net/netip"

	"millrace/broker/http/login"
	"millrace/net/server"
)

// VisitorUser is the user name that goes with Options.VisitorPassword.
const VisitorUser = "admin"

// visitorLogins accepts only VisitorUser with Options.VisitorPassword.
func visitorLogins(o Options) login.Options {
	return login.Options{
		FailureDelay: o.Logins.FailureDelay, AllowsPlaintext: true,
		Certificate: func(tls.ConnectionState) (server.Principal, bool) { return server.Principal{}, false },
		Check: func(_ context.Context, from netip.Addr, s login.Secret) (login.Login, error) {
			if s.User != VisitorUser || subtle.ConstantTimeCompare([]byte(s.Password), []byte(o.VisitorPassword)) != 1 {
				o.VisitorRefused(from, s.User)
				return login.Login{}, login.ErrInvalid
			}
			return login.Login{Principal: server.Anonymous}, nil
		},
	}
}

// VisitorPassword returns Options.VisitorPassword.
func (s *Server) VisitorPassword() string { return s.password }
