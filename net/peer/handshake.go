package peer

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"time"

	"millrace/net/wire"
)

// APIKey is the API key of a hello. It is far above the keys that Kafka assigns.
const APIKey = 10_000

// The versions of a hello. Their bodies are the same.
const (
	plainVersion = 0
	loginVersion = 1 // the dialing node logs in with SASL
)

const (
	maxHelloBytes    = 1024
	maxLoginBytes    = 64 << 10 // of each message that follows the hello; a Kerberos ticket may be large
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
	Ask                               // one Kafka request, in Kafka's framing
	Gateway                           // a Kafka connection on behalf of an HTTP client; see package gateway
	Probe                             // finds out whether one broker reaches another; see package cluster
	RegistryCall                      // as Call, for the schema registry, whose requests may be large and slow
	Relay                             // asks the node to pass a connection on to a broker; see package cluster
	Relayed                           // from such a node; the handshake of the caller follows
	SelfTest                          // frames that measure the network; see package selftest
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

// Errors of the handshake.
var (
	ErrNotPeer      = errors.New("not a Millrace node of a compatible version")
	ErrOtherCluster = errors.New("the node belongs to another cluster")
	ErrWrongNode    = errors.New("the address belongs to another node")
	// ErrAuthentication means that one of the nodes does not accept the other's credentials, or their absence.
	ErrAuthentication = errors.New("authentication between nodes failed")
	// ErrInterrupted means that the connection has ended before its credentials could be judged.
	ErrInterrupted = errors.New("the handshake was interrupted")
	// ErrBrokerListener means that a hello for a controller listener has reached a broker's listener.
	ErrBrokerListener = errors.New("the address is a broker's listener, but controller.quorum.voters must list controller listeners")
	// ErrKafkaRequest means that a Kafka client, or a node of Apache Kafka, has connected. It also matches ErrNotPeer.
	ErrKafkaRequest = fmt.Errorf("%w: it has sent a Kafka request", ErrNotPeer)
	// ErrClientServed and ErrClientRefused are the outcomes of Acceptor.ServeClient.
	ErrClientServed  = errors.New("the connection is served as a Kafka client's")
	ErrClientRefused = errors.New("a Kafka client cannot be served")
)

// hello is the first message of a connection.
type hello struct {
	purpose Purpose
	to      int32
	from    Identity
	version int16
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
	b = binary.BigEndian.AppendUint16(b, uint16(h.version))
	b = append(b, 0, 0, 0, 0, 0xff, 0xff, byte(h.purpose))
	b = binary.BigEndian.AppendUint32(b, uint32(h.to))
	return finishFrame(h.from.appendTo(b))
}

func parseHello(apiVersion int16, body []byte) (hello, error) {
	if apiVersion != plainVersion && apiVersion != loginVersion || len(body) < 9 || len(body) > maxHelloBytes {
		return hello{}, ErrNotPeer
	}
	h := hello{purpose: Purpose(body[0]), to: int32(binary.BigEndian.Uint32(body[1:])), from: parseIdentity(body[5:]), version: apiVersion}
	if h.purpose < Identify || h.purpose > SelfTest || h.from.NodeID < 0 {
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

// replyKind begins each message of the accepting node.
type replyKind uint16

const (
	identityReply replyKind = iota
	challengeReply
	refusalReply
)

func writeReply(w io.Writer, kind replyKind, payload []byte) error {
	_, err := w.Write(finishFrame(append(binary.BigEndian.AppendUint16(make([]byte, 4, 64), uint16(kind)), payload...)))
	return err
}

func readReply(r io.Reader) (kind replyKind, payload []byte, err error) {
	reply, err := ReadFrame(r, nil, maxLoginBytes)
	switch {
	case errors.Is(err, ErrFrameTooLarge), len(reply) == 1:
		return 0, nil, ErrNotPeer
	case err != nil:
		return 0, nil, err
	case len(reply) == 0:
		return 0, nil, ErrBrokerListener
	}
	return replyKind(binary.BigEndian.Uint16(reply)), reply[2:], nil
}
