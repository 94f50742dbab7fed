package group

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"time"

	"millrace/broker/api/coordinator"
	"millrace/broker/base/naming"
	"millrace/net/server"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// protocol is an entry of the Protocols of a JoinGroup. For a consumer, it is an assignor's name and the subscription. A member
// lists its protocols in order of preference.
type protocol struct {
	name     string
	metadata []byte // immutable
}

// member is one member of a classic group. All fields are guarded by the shard's lock.
type member struct {
	id                 string
	instance           *string // group.instance.id of a static member
	clientID           string
	clientHost         string // with a leading slash, as Java prints an address and Kafka stores it
	sessionTimeoutMs   int32
	rebalanceTimeoutMs int32
	protocols          []protocol
	assignment         []byte // immutable
	seq                uint64 // the position in the order of joining; older members have lower numbers

	// standby is set if the member gets no partitions and may not commit. That happens only in an exclusive group, whose oldest
	// member gets every partition (exclusive.go).
	standby bool

	// isNew is set until the member's first JoinGroup is answered. A member usually does not time out while one of its
	// requests waits. A new member times out after newMemberJoinTimeout nevertheless, because its client may have given up.
	isNew bool
	// idUnknownToClient is set if the client joined without a member ID and has not been told its ID yet.
	idUnknownToClient bool

	join    *parkedJoin       // the JoinGroup that waits, nil if none
	sync    *parkedSync       // the SyncGroup that waits, nil if none
	session coordinator.Timer // fires when the session times out
}

// metadata returns m's metadata for the named protocol, or nil if m does not support it.
func (m *member) metadata(name string) []byte {
	for _, p := range m.protocols {
		if p.name == name {
			return p.metadata
		}
	}
	return nil
}

// hasSameProtocols reports whether the protocols of a JoinGroup equal those that m already has.
func (m *member) hasSameProtocols(ps []kmsg.JoinGroupRequestProtocol) bool {
	return slices.EqualFunc(m.protocols, protocolsOf(ps), protocol.equal)
}

func (p protocol) equal(q protocol) bool {
	return p.name == q.name && bytes.Equal(p.metadata, q.metadata)
}

// protocolsOf returns the protocols of a JoinGroup without duplicate names. The metadata aliases the request.
func protocolsOf(ps []kmsg.JoinGroupRequestProtocol) []protocol {
	out := make([]protocol, 0, len(ps))
	for _, p := range ps {
		if !slices.ContainsFunc(out, func(q protocol) bool { return q.name == p.Name }) {
			out = append(out, protocol{p.Name, p.Metadata})
		}
	}
	return out
}

// update sets m's fields from a JoinGroup.
func (m *member) update(c server.Client, req *kmsg.JoinGroupRequest) {
	m.clientID, m.clientHost = c.ID, "/"+c.Host
	m.sessionTimeoutMs, m.rebalanceTimeoutMs = req.SessionTimeoutMillis, rebalanceTimeout(req)
	m.protocols = cloneProtocols(req.Protocols)
}

// cloneProtocols is like protocolsOf, but copies the metadata. The request's bytes belong to its network buffer, and must
// not be kept.
func cloneProtocols(ps []kmsg.JoinGroupRequestProtocol) []protocol {
	out := protocolsOf(ps)
	for i := range out {
		out[i].metadata = bytes.Clone(out[i].metadata)
	}
	return out
}

// rebalanceTimeout returns the request's rebalance timeout. Version 0 has none and uses the session timeout.
func rebalanceTimeout(req *kmsg.JoinGroupRequest) int32 {
	if req.Version == 0 {
		return req.SessionTimeoutMillis
	}
	return max(req.RebalanceTimeoutMillis, 0)
}

// ms converts milliseconds to a Duration.
func ms(n int32) time.Duration { return time.Duration(n) * time.Millisecond }

// maxIDPrefixBytes bounds how many bytes of a client ID or instance ID become part of a member ID.
const maxIDPrefixBytes = 256

// newMemberID returns a member ID in Kafka's format: the instance ID or client ID, followed by a random UUID.
func newMemberID(clientID string, instance *string) string {
	prefix := clientID
	if instance != nil {
		prefix = *instance
	}
	prefix = prefix[:min(len(prefix), maxIDPrefixBytes)]
	prefix = strings.ToValidUTF8(prefix, "") // drops a character that the cut has split, because a client would send it back altered
	u := naming.NewID()
	return fmt.Sprintf("%s-%x-%x-%x-%x-%x", prefix, u[:4], u[4:6], u[6:8], u[8:10], u[10:])
}
