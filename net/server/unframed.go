package server

// keySaslAuthenticate is the API key of SaslAuthenticate.
const keySaslAuthenticate = 36

// UnframedVersion is the API version that the handler sees for a frame without a request header; see SetUnframed.
const UnframedVersion = -1

// SetUnframed sets whether the next frames lack a request header, as the SASL messages after SaslHandshake v0 do. The
// handler gets such a frame as the body of a SaslAuthenticate request. SetUnframed must be called on the connection's
// event loop.
func (c *Conn) SetUnframed(unframed bool) { c.unframed = unframed }
