package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"

	"github.com/twmb/franz-go/pkg/sasl"

	"millrace/net/tlsconf"
)

// Credentials is one way to connect. The zero value is plaintext without a login.
type Credentials struct {
	TLS   func(host string) *tls.Config // nil: no TLS
	Login sasl.Mechanism                // nil: no SASL
	User  string                        // whom Login names
}

// Dialer holds the ways to connect, which it tries in order. An empty Dialer uses plaintext.
type Dialer []Credentials

// Dial connects to node remoteID at addr. ctx bounds only the dial and the handshake. If the port is closed, the error
// matches syscall.ECONNREFUSED.
func (d Dialer) Dial(ctx context.Context, addr string, self Identity, remoteID int32, purpose Purpose) (*Conn, error) {
	if len(d) == 0 {
		d = Dialer{Credentials{}}
	}
	var failure error
	for _, credentials := range d {
		c, err := credentials.dial(ctx, addr, hello{purpose: purpose, to: remoteID, from: self})
		if err == nil || conclusive(err) {
			return c, err
		}
		if !errors.Is(failure, ErrAuthentication) {
			failure = err
		}
	}
	return nil, failure
}

// DialOver is Dial with the first credentials, on a TCP connection that leads to addr through a relay. On error it closes nc.
func (d Dialer) DialOver(ctx context.Context, nc net.Conn, addr string, self Identity, remoteID int32, purpose Purpose) (*Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	var credentials Credentials
	if len(d) > 0 {
		credentials = d[0]
	}
	return credentials.handshake(ctx, nc, addr, hello{purpose: purpose, to: remoteID, from: self})
}

// conclusive reports whether other credentials would fail in the same way.
func conclusive(err error) bool {
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) ||
		errors.Is(err, ErrOtherCluster) || errors.Is(err, ErrWrongNode) || errors.Is(err, ErrBrokerListener)
}

func (cr Credentials) dial(ctx context.Context, addr string, h hello) (*Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	nc, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	return cr.handshake(ctx, nc, addr, h)
}

func (cr Credentials) handshake(ctx context.Context, nc net.Conn, addr string, h hello) (_ *Conn, err error) {
	if cr.TLS != nil {
		host, _, _ := net.SplitHostPort(addr) // an invalid address fails the check of the certificate
		nc = tls.Client(&tlsconf.Socket{Conn: nc}, cr.TLS(host))
	}
	c := newConn(nc)
	stop := context.AfterFunc(ctx, func() { c.Close() })
	c.Purpose, c.Unsecured = h.purpose, cr.TLS == nil && cr.Login == nil
	c.Remote, err = cr.greet(ctx, c, addr, h)
	if !stop() {
		err = ctx.Err()
	}
	if err != nil {
		c.Close()
		return nil, fmt.Errorf("handshake with %s: %w", addr, markTLSFailure(err))
	}
	return c, nil
}

// markTLSFailure makes an error match ErrAuthentication if either end has rejected the other's TLS handshake.
func markTLSFailure(err error) error {
	_, unverified := errors.AsType[*tls.CertificateVerificationError](err)
	_, notTLS := errors.AsType[tls.RecordHeaderError](err)
	if op, ok := errors.AsType[*net.OpError](err); unverified || notTLS || ok && op.Op == "remote error" {
		return fmt.Errorf("%w: %w", ErrAuthentication, err)
	}
	return err
}

// greet sends h, logs in and checks the other node's identity.
func (cr Credentials) greet(ctx context.Context, rw io.ReadWriter, addr string, h hello) (Identity, error) {
	l := login{credentials: cr, addr: addr, step: loginDone}
	if cr.Login != nil {
		h.version, l.step = loginVersion, loginAnnounced
	}
	for message := h.frame(); ; {
		if _, err := rw.Write(message); err != nil {
			return Identity{}, err
		}
		kind, payload, err := readReply(rw)
		switch {
		case err != nil:
			return Identity{}, err
		case kind == challengeReply:
			response, err := l.respond(ctx, payload)
			if err != nil {
				return Identity{}, fmt.Errorf("%w: %w", ErrAuthentication, err)
			}
			message = finishFrame(append(make([]byte, 4), response...))
		case kind == refusalReply:
			return Identity{}, fmt.Errorf("%w: the node says %q", ErrAuthentication, payload)
		case kind != identityReply || len(payload) < 4:
			return Identity{}, ErrNotPeer
		case l.step != loginDone:
			return Identity{}, fmt.Errorf("%w: the node has not completed the SASL login", ErrAuthentication)
		default:
			remote := parseIdentity(payload)
			return remote, h.check(remote)
		}
	}
}

type loginStep uint8

const (
	loginAnnounced loginStep = iota // the hello was sent
	loginNamed                      // the mechanism and the user were sent
	loginRunning                    // the mechanism has sent a message
	loginClosing                    // the mechanism has sent its last message, which an empty challenge acknowledges
	loginDone                       // the mechanism is satisfied, or there is none
)

// login is the dialing node's end of a SASL exchange.
type login struct {
	credentials Credentials
	addr        string // of the other node
	step        loginStep
	session     sasl.Session
}

func (l *login) respond(ctx context.Context, challenge []byte) (response []byte, err error) {
	switch l.step {
	case loginAnnounced:
		l.step = loginNamed
		return []byte(l.credentials.Login.Name() + "\x00" + l.credentials.User), nil
	case loginNamed:
		l.step = loginRunning
		l.session, response, err = l.credentials.Login.Authenticate(ctx, l.addr)
		return response, err
	case loginRunning:
		done, response, err := l.session.Challenge(challenge)
		if done && len(response) > 0 {
			l.step = loginClosing
		} else if done {
			l.step = loginDone
		}
		return response, err
	case loginClosing:
		l.step = loginDone
		return nil, nil
	}
	return nil, errors.New("unexpected SASL challenge")
}
