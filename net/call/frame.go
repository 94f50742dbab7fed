package call

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/wire"
)

const (
	// maxFrameBytes bounds a request or a response.
	maxFrameBytes = 16 << 20
	// maxCalls bounds the calls in progress from one broker to another.
	maxCalls = 16384
	// readBufferBytes holds the frames of many calls.
	readBufferBytes = 32 << 10

	idBytes            = 8
	requestHeaderBytes = idBytes + 4
)

var errMalformed = errors.New("malformed frame")

// message is a kmsg.Request or a kmsg.Response.
type message interface {
	Key() int16
	GetVersion() int16
	AppendTo([]byte) []byte
	ReadFrom([]byte) error
}

func appendFrame(b []byte, id uint64, m message) []byte {
	start := len(b)
	b = binary.BigEndian.AppendUint64(append(b, 0, 0, 0, 0), id)
	if _, ok := m.(kmsg.Request); ok {
		b = binary.BigEndian.AppendUint16(b, uint16(m.Key()))
		b = binary.BigEndian.AppendUint16(b, uint16(m.GetVersion()))
	}
	b = m.AppendTo(b)
	binary.BigEndian.PutUint32(b[start:], uint32(len(b)-start-4))
	return b
}

// parseRequestHeader returns the call ID of a frame and an empty request of its kind and version.
func parseRequestHeader(frame []byte) (id uint64, req kmsg.Request, err error) {
	if len(frame) < requestHeaderBytes {
		return 0, nil, errMalformed
	}
	key, version := int16(binary.BigEndian.Uint16(frame[idBytes:])), int16(binary.BigEndian.Uint16(frame[idBytes+2:]))
	if req = kmsg.RequestForKey(key); req == nil {
		return 0, nil, fmt.Errorf("%w: unknown API key %d", errMalformed, key)
	}
	req.SetVersion(version)
	return binary.BigEndian.Uint64(frame), req, nil
}

// decode fills m, which may keep parts of body.
func decode(m message, body []byte) error {
	if err := wire.Guard(func() error { return m.ReadFrom(body) }); err != nil {
		return fmt.Errorf("%w: %s: %w", errMalformed, kmsg.NameForKey(m.Key()), err)
	}
	return nil
}
