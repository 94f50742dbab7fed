package access

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/server"
)

// These checks are for handlers. They do not block, and allocate only to report a denial.

// MayProduce reports whether a client may write to a topic.
func (g *Guard) MayProduce(c server.Client, name string) bool {
	return g == nil || g.caller(c).need(write, topic(name)) == nil
}

// MayProduceInTransaction reports whether a client may write transactional batches under a transactional ID.
func (g *Guard) MayProduceInTransaction(c server.Client, id []byte) bool {
	return g == nil || g.authorizer.AllowedBytes(c, write, kmsg.ACLResourceTypeTransactionalId, id)
}

// MayConsume reports whether a client may read a topic's records, or acknowledge them in a share group.
func (g *Guard) MayConsume(c server.Client, name string) bool {
	return g == nil || g.caller(c).need(read, topic(name)) == nil
}

// MayReplicate reports whether a client may fetch with a replica ID.
func (g *Guard) MayReplicate(c server.Client) bool {
	return g == nil || g.caller(c).need(clusterAction, cluster) == nil
}

// MayMatch reports whether a client's regular expression may match a topic.
func (g *Guard) MayMatch(c server.Client, name string) bool {
	return g == nil || g.caller(c).may(describe, topic(name))
}

// MayCreate reports whether a client may create a topic.
func (g *Guard) MayCreate(c server.Client, name string) bool {
	return g == nil || g.caller(c).needCreate(name) == nil
}
