package dispatch

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/security"
	"millrace/net/sasl"
	"millrace/net/server"
	"millrace/net/wire"
)

// loginGate runs the sasl.Session of one connection, and keeps requests from their handlers unless the session admits
// them. It is used only on the connection's event loop.
type loginGate struct {
	logins  *security.Logins
	session *sasl.Session
}

// newLoginGate returns the gate of a new connection, or nil if its listener does not use SASL.
func newLoginGate(l *security.Logins, c *server.Conn) *loginGate {
	a := l.Authenticator(c.Listener().Name)
	if a == nil {
		return nil
	}
	return &loginGate{l, a.NewSession()}
}

// admit reports whether r may be served. If not, the gate answers r. A nil gate admits everything.
func (g *loginGate) admit(r *server.Request) bool {
	if g == nil {
		return true
	}
	switch g.session.Admit(kmsg.Key(r.Header.APIKey), r.Arrived) {
	case sasl.Serve:
		return true
	case sasl.Handshake:
		g.handshake(r)
	case sasl.Verify:
		g.verify(r)
	case sasl.Expired:
		g.logins.Expired(r.Client())
		r.Fail("the session has expired")
	case sasl.Refuse:
		g.fail(r, illegalState(r.Header), &sasl.Failure{Reason: "unexpected " + kmsg.NameForKey(r.Header.APIKey) + " request before the end of a SASL login"})
	default:
		r.Fail("authentication failed")
	}
	return false
}

// illegalState returns the answer to a request that comes at the wrong point of a login, or nil if it gets none. Other
// requests would have to be decoded before the client has authenticated.
func illegalState(h wire.RequestHeader) kmsg.Response {
	switch key := kmsg.Key(h.APIKey); {
	case h.APIVersion < 0 || key != kmsg.ApiVersions && key != kmsg.SASLHandshake || h.APIVersion > key.Request().MaxVersion():
		return nil
	case key == kmsg.SASLHandshake:
		return &kmsg.SASLHandshakeResponse{ErrorCode: kerr.IllegalSaslState.Code}
	}
	resp := kmsg.NewPtrApiVersionsResponse()
	resp.ErrorCode = kerr.IllegalSaslState.Code
	return resp
}

func (g *loginGate) handshake(r *server.Request) {
	req, err := sasl.Decode(r.Header, r.Body)
	if err != nil {
		g.fail(r, nil, err)
		return
	}
	handshake := req.(*kmsg.SASLHandshakeRequest)
	resp, err := g.session.Handshake(handshake)
	switch {
	case err == nil:
		r.Conn.SetUnframed(g.session.Unframed())
		reply(r, resp)
	case handshake.Mechanism == "": // not a login: the client asks which mechanisms there are
		g.refuse(r, resp)
	default:
		g.fail(r, resp, err)
	}
}

// verify checks the client's message on a goroutine. A connection has at most one, and it stops waiting for a processor
// when the connection closes.
func (g *loginGate) verify(r *server.Request) {
	message := r.Body
	if !g.session.Unframed() {
		req, err := sasl.Decode(r.Header, r.Body)
		if err != nil {
			g.fail(r, nil, err)
			return
		}
		message = req.(*kmsg.SASLAuthenticateRequest).SASLAuthBytes
	}
	ctx, cancel := context.WithCancel(sasl.FromClient(context.Background(), r.Conn.RemoteAddr().Addr()))
	forget := r.Conn.OnClose(cancel)
	go func() {
		outcome := g.session.Verify(ctx, message)
		forget()
		cancel()
		r.Conn.Post(server.TaskFunc(func() { g.conclude(r, outcome) }))
	}()
}

func (g *loginGate) conclude(r *server.Request, outcome sasl.Outcome) {
	unframed, repeated := r.Header.APIVersion == server.UnframedVersion, g.session.Principal().Authenticated()
	resp, done, err := g.session.Conclude(outcome, time.Now())
	switch {
	case err != nil && unframed, sasl.Retriable(err): // the unframed protocol has no way to report an error
		g.fail(r, nil, err)
		return
	case err != nil:
		g.fail(r, resp, err)
		return
	case done:
		g.logins.Succeeded(r.Conn.Listener().Name, g.session.Mechanism(), repeated)
		r.Conn.SetUnframed(false)
		r.Conn.SetPrincipal(g.session.Principal())
	}
	switch {
	case !unframed:
		reply(r, resp)
	case done && g.session.Mechanism() == sasl.GSSAPI: // the client has the last word, and expects no answer
		r.ReplyNothing()
	default:
		r.ReplyBytes(kbin.AppendBytes(nil, resp.SASLAuthBytes), nil)
	}
}

// fail reports a failed login, and refuses the request.
func (g *loginGate) fail(r *server.Request, resp kmsg.Response, err error) {
	g.logins.Failed(r.Client(), g.session.Mechanism(), err)
	g.refuse(r, resp)
}

// refuse ends the session. After the delay it sends resp, unless that is nil, and closes the connection.
func (g *loginGate) refuse(r *server.Request, resp kmsg.Response) {
	g.session.Close()
	var frame []byte
	if resp != nil {
		r.CountErrors(resp)
		frame = appendFrame(nil, &r.Header, resp)
	}
	r.FreeFrame()
	time.AfterFunc(g.logins.FailureDelay, func() { r.ReplyAndClose(frame, "authentication failed") })
}

// LateHandshake answers a SaslHandshake request on a listener without SASL, or in a session that does not expire.
func LateHandshake(_ server.Client, req *kmsg.SASLHandshakeRequest) *kmsg.SASLHandshakeResponse {
	return &kmsg.SASLHandshakeResponse{Version: req.Version, ErrorCode: kerr.IllegalSaslState.Code}
}

// LateAuthenticate answers a SaslAuthenticate request outside a login.
func LateAuthenticate(_ server.Client, req *kmsg.SASLAuthenticateRequest) *kmsg.SASLAuthenticateResponse {
	return &kmsg.SASLAuthenticateResponse{
		Version: req.Version, ErrorCode: kerr.IllegalSaslState.Code,
		ErrorMessage: kmsg.StringPtr("SaslAuthenticate request received after successful authentication"),
	}
}
