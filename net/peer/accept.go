//go:build linux

package peer

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"millrace/net/fair"
	"millrace/net/wire"
)

// Applicant is a node that has sent a hello.
type Applicant struct {
	Addr    net.Addr
	Purpose Purpose
	TLS     *tls.ConnectionState // nil: plaintext
	// Mechanism is the SASL mechanism with which the node wants to log in, or "". User is the name that it is going to
	// give, which proves nothing.
	Mechanism, User string
	// Challenge sends a SASL message and returns the response. An empty first challenge yields the mechanism's initial
	// response. The mechanism's last message must be sent too, even if it is empty.
	Challenge func([]byte) ([]byte, error)
}

// Unsecured reports whether the node uses neither TLS nor a login.
func (a *Applicant) Unsecured() bool { return a.TLS == nil && a.Mechanism == "" }

// Guard returns nil to admit a node. It may block.
type Guard func(Applicant) error

// Refusal is the error of a Guard that the refused node is told. Any other error is kept from it.
type Refusal string

func (r Refusal) Error() string { return string(r) }

// Acceptor answers the hellos that reach one listener. The zero Acceptor admits any node in plaintext.
type Acceptor struct {
	TLS *tls.Config // used by Accept; nil: no TLS
	// OptionalTLS lets a connection without TLS reach the Guard.
	OptionalTLS bool
	Guard       Guard
	// BrokerOnly refuses the purposes of a controller listener.
	BrokerOnly bool

	// TLSRefused, if not nil, is told of each TLS handshake of Accept that one side has refused.
	TLSRefused func(from net.Addr, err error)
	// ServeClient, if not nil, gets the connections of Accept that begin with a Kafka request, and must authenticate them.
	// It is told how much the TLS handshake has received, and what has been read since. Accept closes nc afterwards, so
	// ServeClient must duplicate the socket.
	ServeClient func(nc net.Conn, handshakeBytes int, firstInput []byte) error
}

// Accept performs the handshake on a new TCP connection. On error it closes nc. It returns ErrClientServed if ServeClient
// has taken the connection.
func (a Acceptor) Accept(nc net.Conn, self Identity) (*Conn, error) {
	_ = nc.SetDeadline(time.Now().Add(handshakeTimeout)) // fails only if nc is closed, and then so does the read
	tcp, handshakeBytes := nc.(*net.TCPConn), 0
	var err error
	if a.TLS != nil && (!a.OptionalTLS || beginsWithTLS(tcp)) {
		nc, handshakeBytes, err = a.acceptTLS(tcp)
	}
	var first []byte
	if err == nil && a.ServeClient != nil {
		first, err = a.divertClient(nc, handshakeBytes)
	}
	if err != nil {
		tcp.Close()
		return nil, err
	}
	apiVersion, body, err := readHello(io.MultiReader(bytes.NewReader(first), nc))
	if err != nil {
		tcp.Close()
		return nil, err
	}
	return a.Answer(nc, self, apiVersion, body)
}

// AcceptRelayed performs the handshake of the caller on a connection with the purpose Relayed. On error it closes relay.
func (a Acceptor) AcceptRelayed(relay *Conn, self Identity) (*Conn, error) {
	c, err := a.Accept(relay.TCP, self)
	if err == nil {
		c.relayed = true
	}
	return c, err
}

// divertClient reads the size and the API key of the first request. It returns them, unless the key is one of Kafka's.
func (a Acceptor) divertClient(nc net.Conn, handshakeBytes int) (first []byte, err error) {
	first = make([]byte, 6)
	if _, err := io.ReadFull(nc, first); err != nil {
		return nil, err
	}
	if binary.BigEndian.Uint16(first[4:]) > wire.MaxAPIKey {
		return first, nil
	}
	if err := a.ServeClient(nc, handshakeBytes, first); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrClientRefused, err)
	}
	return nil, ErrClientServed
}

// beginsWithTLS waits for the first byte and leaves it unread. That of a hello is 0.
func beginsWithTLS(nc *net.TCPConn) bool {
	const handshakeRecord = 22
	var first [1]byte
	if raw, err := nc.SyscallConn(); err == nil {
		_ = raw.Read(func(fd uintptr) bool { // after an error the next read fails too
			_, _, err := unix.Recvfrom(int(fd), first[:], unix.MSG_PEEK)
			return err != unix.EAGAIN
		})
	}
	return first[0] == handshakeRecord
}

// Answer is like Accept for a broker's listener, which has done the TLS handshake and read the hello as a Kafka request.
func (a Acceptor) Answer(nc net.Conn, self Identity, apiVersion int16, body []byte) (*Conn, error) {
	c := newConn(nc)
	_ = c.SetDeadline(time.Now().Add(handshakeTimeout)) // fails only if c is closed, and then so does the write
	h, err := parseHello(apiVersion, body)
	applicant := &Applicant{Addr: c.RemoteAddr(), TLS: c.tlsState()}
	if err == nil {
		err = a.answer(c, applicant, self, h)
	}
	if err == nil {
		err = c.SetDeadline(time.Time{})
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	c.Remote, c.Purpose, c.Unsecured = h.from, h.purpose, applicant.Unsecured()
	return c, nil
}

// answer ignores a failure to send the reason for a refusal, because the connection is refused either way.
func (a Acceptor) answer(rw io.ReadWriter, applicant *Applicant, self Identity, h hello) error {
	if a.BrokerOnly && (h.purpose == Identify || h.purpose == Control) {
		_, _ = rw.Write(make([]byte, 4))
		return ErrBrokerListener
	}
	if err := a.admit(rw, applicant, h); errors.Is(err, ErrInterrupted) {
		return err
	} else if err != nil {
		reason := Refusal("the credentials are not valid")
		errors.As(err, &reason)
		_ = writeReply(rw, refusalReply, []byte(reason))
		return fmt.Errorf("%w: %w", ErrAuthentication, err)
	}
	if err := writeReply(rw, identityReply, self.appendTo(nil)); err != nil {
		return err
	}
	return h.check(self)
}

func (a Acceptor) admit(rw io.ReadWriter, applicant *Applicant, h hello) error {
	applicant.Purpose = h.purpose
	applicant.Challenge = func(challenge []byte) (response []byte, err error) {
		if err = writeReply(rw, challengeReply, challenge); err == nil {
			response, err = ReadFrame(rw, nil, maxLoginBytes)
		}
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrInterrupted, err)
		}
		return response, nil
	}
	if h.version == loginVersion {
		names, err := applicant.Challenge(nil)
		if err != nil {
			return err
		}
		applicant.Mechanism, applicant.User, _ = strings.Cut(string(names), "\x00")
	}
	if a.Guard == nil {
		return nil
	}
	return a.Guard(*applicant)
}

// MaxHandshakes bounds the accepted connections that have not been admitted yet.
const MaxHandshakes = 256

// HandshakeLimit returns MaxHandshakes, or less if so many connections would take too much of the open file limit.
func HandshakeLimit() int {
	var files unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &files) != nil {
		return MaxHandshakes
	}
	return int(min(max(files.Cur/64, 32), MaxHandshakes))
}

// Handshakes holds accepted connections until their handshakes end. Any goroutine may use it.
type Handshakes struct {
	conns boundedSet[netip.Addr]
}

// Begin makes room by closing an old connection, preferably from an address that has many. It does not block. Call end
// when the handshake is over.
func (h *Handshakes) Begin(nc net.Conn) (end func()) {
	c, ok := nc.(*Conn)
	if !ok {
		c = newConn(nc)
	}
	from, _ := c.TCP.RemoteAddr().(*net.TCPAddr)
	return h.conns.add(from.AddrPort().Addr(), HandshakeLimit(), func() { go c.Close() }) // Close waits for the reader to notice
}

// boundedSet holds operations in progress by their source. Any goroutine may use it.
type boundedSet[S comparable] struct {
	mu      sync.Mutex
	cancels fair.Pending[S, func()]
}

// add adds an operation, and cancels an old one if the set already has limit of them. cancel must not block.
func (s *boundedSet[S]) add(source S, limit int, cancel func()) (remove func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cancels.Len() >= limit {
		victim := s.cancels.Victim()
		s.cancels.Remove(victim)
		victim.Value()
	}
	entry := s.cancels.Add(source, cancel)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.cancels.Remove(entry)
	}
}
