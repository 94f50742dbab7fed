package http

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"

	"millrace/broker/http/gateway"
	"millrace/broker/http/login"
	"millrace/broker/http/proxy"
	"millrace/net/server"
)

var (
	errRemotePlaintext = errors.New("only available on this machine, or with http.ssl.enable=true")
	errLocalPlaintext  = errors.New("this needs a login, and so http.ssl.enable=true")
	errNoAdministrator = errors.New("this needs the operation Alter on the cluster")
	errHiddenReason    = errors.New("unavailable; the node tells the reason at its own address")
)

// newLogins returns a login.Service whose checks end the process if they panic.
func newLogins(o login.Options) *login.Service {
	check := o.Check
	o.Check = func(ctx context.Context, secret login.Secret) (l login.Login, err error) {
		runUnrecovered(func() { l, err = check(ctx, secret) })
		return l, err
	}
	return login.New(o)
}

// reportBadCertificate implements http.Server.ConnState. net/http only logs a failed handshake.
func (o Options) reportBadCertificate(nc net.Conn, state http.ConnState) {
	if secure, ok := nc.(*tls.Conn); ok && state == http.StateClosed {
		if err, bad := errors.AsType[*tls.CertificateVerificationError](secure.Handshake()); bad { // it repeats its first result
			o.Logins.Report(nc.RemoteAddr().(*net.TCPAddr).AddrPort().Addr().Unmap(), server.MutualTLS, err)
		}
	}
}

// administrative restricts a handler to the clients that Options.MayAdminister accepts. If trustLocal is set, clients on
// this machine need no login.
func administrative(next http.HandlerFunc, o Options, trustLocal bool) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if err := checkAdministrator(r, &o, trustLocal); err != nil {
			askForCredentials(w, err)
			refuseAsText(w, r, err)
			return
		}
		next(w, r)
	}
}

func checkAdministrator(r *http.Request, o *Options, trustLocal bool) error {
	if err := checkNoLink(r); err != nil {
		return err
	}
	switch {
	case local(r) && trustLocal:
		return nil
	case local(r) && r.TLS == nil:
		return errLocalPlaintext
	case r.TLS == nil || o.MayAdminister == nil:
		return errRemotePlaintext // asking for a password would make clients send it in the clear
	}
	l, err := o.logins.Identify(r)
	if err != nil {
		return err
	}
	var allowed bool
	runUnrecovered(func() { allowed = o.MayAdminister(gateway.Identity{Principal: l.Principal, Host: login.Address(r)}) })
	if !allowed {
		return errNoAdministrator
	}
	return nil
}

// askForCredentials sets the header that goes with status 401, if err leads to that status.
func askForCredentials(w http.ResponseWriter, err error) {
	if err == login.ErrMissing || err == login.ErrInvalid {
		w.Header().Set("WWW-Authenticate", `Basic realm="millrace", charset="UTF-8"`)
	}
}

// local reports whether a request comes from this machine, and not through a proxy that says so or under a DNS name.
func local(r *http.Request) bool {
	route := proxy.Of(r)
	return route.Client.IsLoopback() && addressedDirectly(r.Host) && !route.Proxied
}

// notPublic keeps a path from the users of the public URL.
func notPublic(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if proxy.Of(r).HidesNode {
			http.NotFound(w, r)
			return
		}
		next.ServeHTTP(w, r)
	})
}
