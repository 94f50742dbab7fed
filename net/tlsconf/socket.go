package tlsconf

import (
	"fmt"
	"net"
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
