package source

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"

	"millrace/broker/base/cost"
	"millrace/broker/meta"
	"millrace/net/fair"
	"millrace/net/wire"
)

// versions has the lowest and the highest version of each request that a mirror sends. All but Fetch and ApiVersions are
// without tagged fields in their responses, as cost.MeasureResponse demands.
var versions = map[kmsg.Key][2]int16{
	kmsg.Fetch:                        {11, 13},
	kmsg.ListOffsets:                  {4, 7},
	kmsg.Metadata:                     {8, 12},
	kmsg.OffsetFetch:                  {7, 8},
	kmsg.FindCoordinator:              {1, 4},
	kmsg.ListGroups:                   {1, 5},
	kmsg.SASLHandshake:                {1, 1},
	kmsg.ApiVersions:                  {3, 3},
	kmsg.OffsetForLeaderEpoch:         {3, 4},
	kmsg.DescribeACLs:                 {1, 3},
	kmsg.DescribeConfigs:              {1, 4},
	kmsg.DescribeLogDirs:              {1, 4},
	kmsg.SASLAuthenticate:             {1, 2},
	kmsg.IncrementalAlterConfigs:      {0, 1},
	kmsg.DescribeClientQuotas:         {0, 1},
	kmsg.DescribeUserSCRAMCredentials: {0, 0},
	kmsg.DescribeProducers:            {0, 0},
	kmsg.DescribeCluster:              {0, 0},
	kmsg.ListConfigResources:          {1, 1},
	kmsg.ListTransactions:             {0, 1},
	kmsg.DescribeShareGroupOffsets:    {0, 0},
}

// Errors of a connection.
var (
	ErrUnsupported  = errors.New("the source does not support the request")
	ErrOtherCluster = errors.New("the address belongs to another cluster")
	ErrMalformed    = errors.New("the source has sent a malformed response")
	ErrTooLarge     = errors.New("the response is too large")
	// ErrCredentials means that this node cannot use the file with the credentials.
	ErrCredentials = errors.New("failed to load the credentials")
	ErrLogin       = errors.New("failed to log in")
)

const (
	clientID = "millrace-mirror"
	// connectTimeout includes the handshakes.
	connectTimeout = 10 * time.Second
	// responseTimeout bounds the wait for a response, and for each further readStepBytes of it.
	responseTimeout = 15 * time.Second
	readStepBytes   = 32 << 10
	// maxHandshakeBytes bounds a response before the login has ended.
	maxHandshakeBytes = 64 << 10
	maxLoginRounds    = 8
)

// Conn is a connection to one broker of the source. After an error other than ErrUnsupported it must be closed.
type Conn struct {
	nc          net.Conn
	address     string
	memory      *Memory
	user        fair.User
	supported   map[int16][2]int16
	millrace    bool // the broker is not one of Apache Kafka
	clusterID   string
	correlation int32
	request     []byte
	openedAt    time.Time
	usedAt      time.Time
}

var formatter = kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID))

// connect opens the connection, logs in and asks for the cluster's ID.
func (c *Conn) connect(ctx context.Context, cr credentials) (err error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	if c.nc, err = new(net.Dialer).DialContext(ctx, "tcp", c.address); err != nil {
		return err
	}
	if cr.tls != nil {
		host, _, _ := net.SplitHostPort(c.address) // the dial has checked it
		c.nc = tls.Client(c.nc, cr.tls.Client(host))
	}
	if err := c.askVersions(ctx); err != nil && ctx.Err() != nil {
		return fmt.Errorf("%w; the broker accepts connections, but does not answer", err)
	} else if err != nil {
		return fmt.Errorf("%w; check that this is a Kafka listener, and that security.protocol matches it", err)
	}
	if cr.login != nil {
		if err := c.logIn(ctx, cr.login); err != nil {
			return fmt.Errorf("%w: %w", ErrLogin, err)
		}
	}
	resp, err := c.Do(ctx, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}})
	if err != nil && cr.login == nil && !errors.Is(err, ErrUnsupported) {
		return fmt.Errorf("%w; the listener may need a SASL login, for which there is --source-config", err)
	}
	if err != nil {
		return err
	}
	id := resp.(*kmsg.MetadataResponse).ClusterID
	if id == nil || *id == "" || Quote(*id) != *id {
		return fmt.Errorf("%w: it has no valid cluster ID", ErrMalformed)
	}
	c.clusterID = *id
	return nil
}

func (c *Conn) askVersions(ctx context.Context) error {
	req := &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: clientID, ClientSoftwareVersion: "1"}
	resp := &kmsg.ApiVersionsResponse{Version: 3}
	err := c.exchange(ctx, req, maxHandshakeBytes, func(body []byte) error {
		if len(body) >= 2 && binary.BigEndian.Uint16(body) != 0 {
			return fmt.Errorf("%w ApiVersions 3, so it is older than Kafka 2.4", ErrUnsupported)
		}
		return decode(resp, body)
	})
	c.supported = map[int16][2]int16{}
	for _, k := range resp.ApiKeys {
		c.supported[k.ApiKey] = [2]int16{k.MinVersion, k.MaxVersion}
	}
	for _, f := range resp.SupportedFeatures {
		if f.Name == meta.LevelFeature {
			c.millrace = f.MaxVersion > 0
		}
	}
	return err
}

// isCostly reports whether a SCRAM challenge asks for more iterations than Kafka allows, which would occupy a processor.
func isCostly(challenge []byte) bool {
	return slices.ContainsFunc(strings.Split(string(challenge), ","), func(field string) bool {
		text, isCount := strings.CutPrefix(field, "i=")
		n, err := strconv.Atoi(text)
		return isCount && (err != nil || n > meta.MaxScramIterations)
	})
}

func (c *Conn) logIn(ctx context.Context, mechanism sasl.Mechanism) error {
	resp, err := c.Do(ctx, &kmsg.SASLHandshakeRequest{Mechanism: mechanism.Name()})
	if err != nil {
		return err
	}
	if r := resp.(*kmsg.SASLHandshakeResponse); r.ErrorCode != 0 {
		return fmt.Errorf("the listener does not offer %s, but [%s]", mechanism.Name(), Quote(strings.Join(r.SupportedMechanisms, " ")))
	}
	session, message, err := mechanism.Authenticate(ctx, c.address)
	done := false
	for round := 0; err == nil && (!done || len(message) > 0); round++ {
		if resp, err = c.Do(ctx, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: message}); err != nil {
			return err
		}
		switch r := resp.(*kmsg.SASLAuthenticateResponse); {
		case r.ErrorCode != 0: // the source's message could repeat the password
			return fmt.Errorf("the source refused the %s credentials", mechanism.Name())
		case done:
			return nil
		case round == maxLoginRounds || strings.HasPrefix(mechanism.Name(), "SCRAM") && isCostly(r.SASLAuthBytes):
			return ErrMalformed
		default:
			done, message, err = session.Challenge(r.SASLAuthBytes)
		}
	}
	if err != nil {
		return errors.New(Quote(err.Error()))
	}
	return nil
}

// Close closes the connection.
func (c *Conn) Close() {
	if t, ok := c.nc.(*tls.Conn); ok {
		t.NetConn().Close() // the closing alert could wait for the source
	} else if c.nc != nil {
		c.nc.Close()
	}
}

// Version returns the version of a request that both ends support, or -1.
func (c *Conn) Version(key kmsg.Key) int16 {
	ours, known := versions[key]
	theirs, offered := c.supported[key.Int16()]
	if v := min(ours[1], theirs[1]); known && offered && v >= max(ours[0], theirs[0]) {
		return v
	}
	return -1
}

// Do sets the version of req and sends it. It must not be a Fetch. A request that has a higher version than usual keeps that, as
// far as the source supports it.
func (c *Conn) Do(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	version := c.Version(kmsg.Key(req.Key()))
	if version < 0 {
		return nil, fmt.Errorf("%w %s", ErrUnsupported, kmsg.NameForKey(req.Key()))
	}
	version = max(version, min(req.GetVersion(), c.supported[req.Key()][1]))
	req.SetVersion(version)
	resp := req.ResponseKind()
	err := c.exchange(ctx, req, c.memory.maxResponseBytes(), func(body []byte) error {
		size, err := cost.MeasureResponse(req.Key(), version, body, c.memory.maxItems())
		if err != nil {
			return ErrMalformed
		}
		if size.Items > c.memory.maxItems() {
			return fmt.Errorf("%w: it has more than %d items, which is too many for this node's memory", ErrTooLarge, c.memory.maxItems())
		}
		if req.Key() == kmsg.SASLAuthenticate.Int16() { // the only response with bytes, which kmsg does not copy
			body = bytes.Clone(body)
		}
		return decode(resp, body)
	})
	if err != nil {
		return nil, err
	}
	return resp, nil
}

func decode(resp kmsg.Response, body []byte) error {
	if wire.Guard(func() error { return resp.ReadFrom(body) }) != nil {
		return ErrMalformed
	}
	return nil
}

// exchange sends a request, and calls use with the body of its response, which is valid only during the call.
func (c *Conn) exchange(ctx context.Context, req kmsg.Request, limit int, use func(body []byte) error) error {
	frame, err := c.roundTrip(ctx, req, limit)
	if err != nil {
		return fmt.Errorf("%s at %s: %w", kmsg.NameForKey(req.Key()), c.address, cmp.Or(context.Cause(ctx), err))
	}
	defer c.memory.give(c.user, frame)
	r := kbin.Reader{Src: *frame}
	if req.IsFlexible() && req.Key() != kmsg.ApiVersions.Int16() {
		kmsg.SkipTags(&r)
	}
	if err := use(r.Src); err != nil {
		return fmt.Errorf("%s at %s: %w", kmsg.NameForKey(req.Key()), c.address, err)
	}
	return nil
}

// roundTrip returns the response from after its correlation ID.
func (c *Conn) roundTrip(ctx context.Context, req kmsg.Request, limit int) (*[]byte, error) {
	defer context.AfterFunc(ctx, c.Close)()
	c.correlation++
	c.request = formatter.AppendRequest(c.request[:0], req, c.correlation)
	_ = c.nc.SetDeadline(time.Now().Add(responseTimeout)) // fails only if the connection is closed, and then so does the write
	if _, err := c.nc.Write(c.request); err != nil {
		return nil, err
	}
	var head [8]byte
	if _, err := io.ReadFull(c.nc, head[:]); err != nil {
		return nil, describeEOF(err)
	}
	size := int(int32(binary.BigEndian.Uint32(head[:]))) - 4
	switch {
	case size < 0 || int32(binary.BigEndian.Uint32(head[4:])) != c.correlation:
		return nil, ErrMalformed
	case size > limit:
		return nil, fmt.Errorf("%w: it has %d bytes, but this node's memory and socket.request.max.bytes allow %d", ErrTooLarge, size, limit)
	}
	frame, err := c.memory.take(ctx, c.user, size)
	if err != nil {
		return nil, err
	}
	for rest := *frame; len(rest) > 0; {
		_ = c.nc.SetReadDeadline(time.Now().Add(responseTimeout))
		n, err := io.ReadAtLeast(c.nc, rest, min(len(rest), readStepBytes))
		if err != nil {
			c.memory.give(c.user, frame)
			return nil, describeEOF(err)
		}
		rest = rest[n:]
	}
	c.usedAt = time.Now()
	return frame, nil
}

var errClosedBySource = errors.New("the source closed the connection")

func describeEOF(err error) error {
	if err == io.EOF || err == io.ErrUnexpectedEOF {
		return errClosedBySource
	}
	return err
}

// maxQuotedBytes is the length of the longest topic name.
const maxQuotedBytes = 249

// Quote shortens a text from the source, and replaces what a terminal or a log would interpret.
func Quote(text string) string {
	if len(text) > maxQuotedBytes {
		text = text[:maxQuotedBytes] + "..."
	}
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return '?'
		}
		return r
	}, text)
}

// CodeError returns the error of a code in a response, or nil for 0. It matches the *kerr.Error, and has only its name as text.
func CodeError(code int16) error {
	if code == 0 {
		return nil
	}
	err := kerr.TypedErrorForCode(code)
	return &wire.Error{Code: err, Message: "the source answered " + err.Message}
}
