package rawconn

import (
	"encoding/binary"
	"fmt"
	"io"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/peer"
)

// MaxResponseBytes is enough for the metadata of the largest clusters.
const MaxResponseBytes = 1 << 30

// Conn has at most one request in flight.
type Conn struct {
	rw          io.ReadWriter
	formatter   *kmsg.RequestFormatter
	correlation int32
	buffer      []byte
}

// New returns a Conn that sends its requests to rw.
func New(rw io.ReadWriter, clientID string) *Conn {
	return &Conn{rw: rw, formatter: kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID))}
}

// Do sends req and decodes its response into resp, whose byte slices are valid until the next call.
func (c *Conn) Do(req kmsg.Request, resp kmsg.Response) (err error) {
	c.correlation++
	c.buffer = c.formatter.AppendRequest(c.buffer[:0], req, c.correlation)
	if _, err := c.rw.Write(c.buffer); err != nil {
		return err
	}
	if c.buffer, err = peer.ReadFrame(c.rw, c.buffer, MaxResponseBytes); err != nil {
		return err
	}
	if len(c.buffer) >= 4 && int32(binary.BigEndian.Uint32(c.buffer)) != c.correlation {
		return fmt.Errorf("unexpected correlation ID %d", binary.BigEndian.Uint32(c.buffer))
	}
	return Decode(c.buffer, req, resp)
}

// Decode decodes a frame without its size as the response to req. The header must have no tagged fields.
func Decode(frame []byte, req kmsg.Request, resp kmsg.Response) error {
	resp.SetVersion(req.GetVersion())
	headerBytes := 4
	if resp.IsFlexible() && req.Key() != kmsg.ApiVersions.Int16() {
		headerBytes++
	}
	if len(frame) < headerBytes {
		return fmt.Errorf("invalid response size %d", len(frame))
	}
	return resp.ReadFrom(frame[headerBytes:])
}
