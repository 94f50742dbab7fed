package peer

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"millrace/net/wire"
)

// APIKey is the API key of a hello. It is far above the keys that Kafka assigns.
const APIKey = 10_000

const (
	version          = 0
	maxHelloBytes    = 1024
	handshakeTimeout = 5 * time.Second
)

// Purpose says what a connection is used for.
type Purpose uint8

// The purposes.
const (
	Identify       Purpose = iota + 1 // only the handshake, to learn the cluster ID; either ID may be empty
	Control                           // the metadata quorum, and requests to the controller
	Watch                             // carries nothing; the controller holds it to notice when a broker's process ends
	ReplicaTail                       // replication of the partitions that are up to date
	ReplicaCatchUp                    // replication of the partitions that are behind
	Inquiry                           // one question about the cluster, from a node that need not belong to it
	Repair                            // reads of another replica, to repair a corrupt one
	Call                              // Kafka requests that are answered out of order; see package call
)

// AnyNode, as the node to be dialed, accepts whichever node answers. It is only for Identify and Inquiry.
const AnyNode = -1

// anonymous reports whether the dialing node may be without a cluster ID.
func (p Purpose) anonymous() bool { return p == Identify || p == Inquiry }

// Identity names a node.
type Identity struct {
	ClusterID string
	NodeID    int32
}

// Conn is a connection on which the handshake has succeeded. It has no deadline.
type Conn struct {
	*net.TCPConn
	Remote  Identity
	Purpose Purpose
}

// Errors of the handshake.
var (
	ErrNotPeer      = errors.New("not a Millrace node of a compatible version")
	ErrOtherCluster = errors.New("the node belongs to another cluster")
	ErrWrongNode    = errors.New("the address belongs to another node")
	// ErrBrokerListener means that a hello for a controller listener has reached a broker's listener.
	ErrBrokerListener = errors.New("the address is a broker's listener, but controller.quorum.voters must list controller listeners")
	// ErrKafkaRequest means that a Kafka client, or a node of Apache Kafka, has connected. It also matches ErrNotPeer.
	ErrKafkaRequest = fmt.Errorf("%w: it has sent a Kafka request", ErrNotPeer)
)

// hello is the first message of a connection.
type hello struct {
	purpose Purpose
	to      int32
	from    Identity
}

// check returns why the node that h has reached must not talk to the sender.
func (h hello) check(reached Identity) error {
	if err := CheckSameCluster(h.from, reached); err != nil && !h.purpose.anonymous() {
		return err
	}
	if h.to != reached.NodeID && (h.to != AnyNode || !h.purpose.anonymous()) {
		return fmt.Errorf("%w: node %d wanted node %d, but reached node %d; check controller.quorum.voters and advertised.listeners",
			ErrWrongNode, h.from.NodeID, h.to, reached.NodeID)
	}
	return nil
}

// CheckSameCluster returns an error that matches ErrOtherCluster if a and b have different cluster IDs.
func CheckSameCluster(a, b Identity) error {
	if a.ClusterID == b.ClusterID {
		return nil
	}
	return fmt.Errorf("%w: node %d has cluster.id %q, but node %d has %q; check controller.quorum.voters and log.dirs on both",
		ErrOtherCluster, a.NodeID, a.ClusterID, b.NodeID, b.ClusterID)
}

func (h hello) frame() []byte {
	b := binary.BigEndian.AppendUint16(make([]byte, 4, 64), APIKey)
	b = binary.BigEndian.AppendUint16(b, version)
	b = append(b, 0, 0, 0, 0, 0xff, 0xff, byte(h.purpose))
	b = binary.BigEndian.AppendUint32(b, uint32(h.to))
	return finishFrame(h.from.appendTo(b))
}

func parseHello(apiVersion int16, body []byte) (hello, error) {
	if apiVersion != version || len(body) < 9 || len(body) > maxHelloBytes {
		return hello{}, ErrNotPeer
	}
	h := hello{purpose: Purpose(body[0]), to: int32(binary.BigEndian.Uint32(body[1:])), from: parseIdentity(body[5:])}
	if h.purpose < Identify || h.purpose > Call || h.from.NodeID < 0 {
		return hello{}, ErrNotPeer
	}
	return h, nil
}

func (id Identity) appendTo(b []byte) []byte {
	return append(binary.BigEndian.AppendUint32(b, uint32(id.NodeID)), id.ClusterID...)
}

// parseIdentity requires at least four bytes.
func parseIdentity(b []byte) Identity {
	return Identity{NodeID: int32(binary.BigEndian.Uint32(b)), ClusterID: string(b[4:])}
}

func finishFrame(b []byte) []byte {
	binary.BigEndian.PutUint32(b, uint32(len(b)-4))
	return b
}

// Dial connects to node remoteID at addr. ctx bounds only the dial and the handshake. If the port is closed, the error
// matches syscall.ECONNREFUSED.
func Dial(ctx context.Context, addr string, self Identity, remoteID int32, purpose Purpose) (*Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	nc, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { nc.Close() })
	remote, err := greet(nc, hello{purpose, remoteID, self})
	if !stop() {
		err = ctx.Err()
	}
	if err != nil {
		nc.Close()
		return nil, fmt.Errorf("handshake with %s: %w", addr, err)
	}
	return &Conn{nc.(*net.TCPConn), remote, purpose}, nil
}

// greet sends h and checks the reply.
func greet(nc net.Conn, h hello) (Identity, error) {
	if _, err := nc.Write(h.frame()); err != nil {
		return Identity{}, err
	}
	return h.readReply(nc)
}

func (h hello) readReply(r io.Reader) (Identity, error) {
	reply, err := ReadFrame(r, nil, maxHelloBytes)
	switch {
	case errors.Is(err, ErrFrameTooLarge):
		return Identity{}, ErrNotPeer
	case err != nil:
		return Identity{}, err
	case len(reply) == 0:
		return Identity{}, ErrBrokerListener
	case len(reply) < 6 || binary.BigEndian.Uint16(reply) != version:
		return Identity{}, ErrNotPeer
	}
	remote := parseIdentity(reply[2:])
	return remote, h.check(remote)
}

// Accept reads and answers the hello on a new TCP connection. On error it closes nc.
func Accept(nc net.Conn, self Identity) (*Conn, error) {
	_ = nc.SetReadDeadline(time.Now().Add(handshakeTimeout)) // fails only if nc is closed, and then so does the read
	apiVersion, body, err := readHello(nc)
	if err != nil {
		nc.Close()
		return nil, err
	}
	return answer(nc, self, apiVersion, body)
}

func readHello(r io.Reader) (apiVersion int16, body []byte, err error) {
	frame, err := ReadFrame(r, nil, maxHelloBytes)
	if err != nil {
		return 0, nil, err
	}
	header, body, err := wire.ParseRequestHeader(frame)
	switch {
	case err == nil && header.APIKey >= 0 && header.APIKey <= wire.MaxAPIKey:
		return 0, nil, fmt.Errorf("%w with the client ID %q", ErrKafkaRequest, header.ClientID)
	case err != nil || header.APIKey != APIKey:
		return 0, nil, ErrNotPeer
	}
	return header.APIVersion, body, nil
}

// ReadSender reads a hello and returns its sender without answering. It is meant for proxies.
func ReadSender(r io.Reader) (Identity, error) {
	apiVersion, body, err := readHello(r)
	if err != nil {
		return Identity{}, err
	}
	h, err := parseHello(apiVersion, body)
	return h.from, err
}

// PurposeOf returns the purpose of a hello that has been read as a Kafka request, or 0 if it is not valid.
func PurposeOf(apiVersion int16, body []byte) Purpose {
	h, _ := parseHello(apiVersion, body)
	return h.purpose
}

// AnswerAny is like Answer for a broker's listener that also serves as the controller listener.
func AnswerAny(nc net.Conn, self Identity, apiVersion int16, body []byte) (*Conn, error) {
	return answer(nc, self, apiVersion, body)
}

// Answer is like Accept for a broker's listener, where the hello has already been read as a Kafka request. It refuses
// the purposes of a controller listener.
func Answer(nc net.Conn, self Identity, apiVersion int16, body []byte) (*Conn, error) {
	if h, err := parseHello(apiVersion, body); err != nil || h.purpose != Identify && h.purpose != Control {
		return answer(nc, self, apiVersion, body)
	}
	defer nc.Close()
	_ = nc.SetWriteDeadline(time.Now().Add(handshakeTimeout))
	_, _ = nc.Write(make([]byte, 4)) // the connection is refused whether or not the reason arrives
	return nil, ErrBrokerListener
}

func answer(nc net.Conn, self Identity, apiVersion int16, body []byte) (c *Conn, err error) {
	defer func() {
		if err != nil {
			nc.Close()
		}
	}()
	h, err := parseHello(apiVersion, body)
	if err != nil {
		return nil, err
	}
	_ = nc.SetDeadline(time.Now().Add(handshakeTimeout))
	if _, err := nc.Write(finishFrame(self.appendTo(binary.BigEndian.AppendUint16(make([]byte, 4, 64), version)))); err != nil {
		return nil, err
	}
	if err := h.check(self); err != nil {
		return nil, err
	}
	return &Conn{nc.(*net.TCPConn), h.from, h.purpose}, nc.SetDeadline(time.Time{})
}
