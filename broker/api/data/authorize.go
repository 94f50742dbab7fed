package data

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/meta"
	"millrace/broker/node/replica"
	"millrace/net/server"
	"millrace/net/wire"
	"millrace/replication"
)

// Produce and Fetch authorize their requests themselves, topic by topic, whereas the dispatcher authorizes the other APIs.
// Each request remembers the result for the last topic, so that the partitions of a topic cost one check.

// Guard authorizes clients. Its methods do not block, and allocate only to report a denial. Options.Guard is nil on a
// broker without an authorizer, and everything is then allowed.
type Guard interface {
	MayProduce(c server.Client, topic string) bool
	MayProduceInTransaction(c server.Client, transactionalID []byte) bool
	MayConsume(c server.Client, topic string) bool
	MayReplicate(c server.Client) bool
}

// producedTopic remembers the lookup and the authorization of one topic of a request, for all its partitions. The
// request keeps it in produceOp.current.
type producedTopic struct {
	requested  *wire.ProduceTopic
	topic      *replica.Topic // nil if the replica manager does not know the topic
	unknownErr error          // the error for the client if topic is nil
	authErr    error          // nil if the client may write to the topic
}

// lookupAuthorized returns the topic and the partition to append to, if the client has Write on the topic. A denied client
// gets the same error whether or not a topic of that name exists.
func (op *produceOp) lookupAuthorized(requested *wire.ProduceTopic, index int32) (*replica.Topic, *replication.Partition, error) {
	if op.current.requested != requested { // the first partition of this topic
		t, unknownErr := op.findTopic(requested)
		op.current = producedTopic{requested: requested, topic: t, unknownErr: unknownErr, authErr: op.authorize(requested)}
	}
	if op.current.authErr != nil {
		return nil, nil, op.current.authErr
	}
	return op.lookup(index) // in the topic of op.current
}

// authorize checks for Write on a topic. ACLs apply to names, so a topic ID is resolved first.
func (op *produceOp) authorize(requested *wire.ProduceTopic) error {
	if op.s.opts.Guard == nil {
		return nil
	}
	byID := op.r.Header.APIVersion >= 13
	name, ok := op.s.topicName(byID, requested.Name, requested.TopicID)
	if !ok {
		return kerr.UnknownTopicID
	}
	if !op.s.opts.Guard.MayProduce(op.r.Client(), name) {
		return kerr.TopicAuthorizationFailed
	}
	return nil
}

// mayUseTransactionalID reports whether the request has a transactional ID that the client may write.
func (op *produceOp) mayUseTransactionalID() bool {
	id := op.req.TransactionalID
	if id == nil {
		return false
	}
	return op.s.opts.Guard == nil || op.s.opts.Guard.MayProduceInTransaction(op.r.Client(), id)
}

// topicName returns the name of a topic that a request gives by id if byID is set, and by name otherwise. It returns false
// for an unknown ID. For a known topic it returns the string of the metadata image, which saves an allocation.
func (s *Service) topicName(byID bool, name []byte, id meta.ID) (string, bool) {
	im := s.opts.Metadata.Image()
	if !byID {
		if t := im.TopicBytes(name); t != nil {
			return t.Name, true
		}
		return string(name), true
	}
	if t := im.TopicByID(id); t != nil {
		return t.Name, true
	}
	return "", false
}

// topicVerdict remembers the authorization of one topic, whose partitions mostly follow each other in a fetch.
type topicVerdict struct {
	known bool         // the other fields are set
	topic partitionKey // with the index 0, so that all partitions of the topic match
	err   error        // nil if the client may read the topic
}

// authorize checks for Read on a partition's topic, or for ClusterAction if the request has a replica ID. Every pass over the
// partitions checks again, so a revoked ACL also takes effect in an open fetch session and in a waiting fetch.
func (op *fetchOp) authorize(k partitionKey) error {
	if op.s.opts.Guard == nil {
		return nil
	}
	k.index = 0 // the verdict is for the whole topic
	if !op.verdict.known || op.verdict.topic != k {
		op.verdict = topicVerdict{known: true, topic: k, err: op.askGuard(k)}
	}
	return op.verdict.err
}

// askGuard asks the Guard about a partition's topic, without using the remembered verdict.
func (op *fetchOp) askGuard(k partitionKey) error {
	// A replica ID claims that the client is a follower. Millrace's followers use their own protocol (package
	// replication/stream) instead of Fetch, so fetchOp.lookup will refuse the request even if it is authorized. The check only
	// decides which error the client gets.
	if op.req.ReplicaID >= 0 {
		if op.s.opts.Guard.MayReplicate(op.r.Client()) {
			return nil
		}
		return kerr.TopicAuthorizationFailed
	}
	if op.byID() {
		var ok bool
		k.name, ok = op.s.topicName(true /* byID */, nil /* name */, k.id)
		if !ok {
			return kerr.UnknownTopicID
		}
	}
	if !op.s.opts.Guard.MayConsume(op.r.Client(), k.name) {
		return kerr.TopicAuthorizationFailed
	}
	return nil
}
