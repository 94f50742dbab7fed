package tlsconf

import (
	"fmt"
	"io"
	"net"
	"time"
)

// RecordBytes is the most plaintext in one TLS record.
const RecordBytes = 16 << 10

// MaxHandshakeBytes bounds what a client may send during a handshake. A chain of ten certificates is far smaller.
const MaxHandshakeBytes = 128 << 10

// ErrHandshakeTooLarge ends a handshake that has reached MaxHandshakeBytes.
var ErrHandshakeTooLarge = fmt.Errorf("client sent more than %d bytes during the handshake", MaxHandshakeBytes)

// Socket is a connection below a tls.Conn that can be replaced while nobody reads or writes, so that an established
// session can pass to another owner.
type Socket struct{ net.Conn }

// alertGrace is how long a refused connection stays open, so that the other end can read why.
const alertGrace = time.Second

// AwaitClose lets the other end read the alert. With TLS 1.3 that end has already sent its first message, so closing at
// once would reset the connection.
func AwaitClose(nc *net.TCPConn) {
	if nc.CloseWrite() == nil && nc.SetReadDeadline(time.Now().Add(alertGrace)) == nil {
		_, _ = io.Copy(io.Discard, io.LimitReader(nc, MaxHandshakeBytes))
	}
}
