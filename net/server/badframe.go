package server

import (
	"bytes"
	"time"
)

// logBadFrame logs a rejected frame, at most once a minute, with a guess at its protocol. Most bad frames come from a
// client at the wrong port. first holds the frame's first bytes.
func (s *Server) logBadFrame(c *Conn, first []byte, reason string) {
	if s.badFrameLog.allow(time.Now()) {
		s.log.Warn("invalid request frame; closing the connection", "remote", c.remote, "listener", c.listener.Name,
			"reason", reason, "looks_like", guessProtocol(first))
	}
}

// guessProtocol describes the protocol of a client from its first bytes.
func guessProtocol(first []byte) string {
	for _, method := range []string{"GET ", "POST", "HEAD", "PUT ", "DELE", "OPTI", "CONN", "PATC", "TRAC", "PRI "} {
		if bytes.HasPrefix(first, []byte(method)) {
			return "HTTP request on a Kafka port"
		}
	}
	switch {
	// A TLS record begins with its type and the major version, which is 3.
	case len(first) >= 2 && first[0] == recordHandshake && first[1] == 3:
		return "TLS handshake on a plaintext port; check the client's security.protocol"
	case bytes.HasPrefix(first, []byte("SSH-")):
		return "SSH on a Kafka port"
	}
	return "a Kafka request that is too large or corrupt, or an unknown protocol"
}

// guessProtocolOnTLS is guessProtocol for a client of a TLS listener that has not begun with a TLS handshake. first must
// not be empty.
func guessProtocolOnTLS(first []byte) string {
	if first[0] == 0 { // the high byte of the length of a Kafka frame below 16 MiB
		return "plaintext Kafka request on a TLS port; check the client's security.protocol"
	}
	return guessProtocol(first)
}
