package data

import (
	"cmp"
	"slices"

	"millrace/broker/meta"
	"millrace/net/wire"
	"millrace/replication/isr"

	"github.com/twmb/franz-go/pkg/kerr"
)

// This file applies a Fetch request to its fetch session (KIP-227). A full fetch lists all its partitions. An incremental
// fetch lists only those that it adds, changes or forgets, and the session remembers the rest.
//
// A fetchOp is one fetch. It works on a fetchSet, which has one entry for each partition (fetchset.go). op.byKey holds all
// entries, and op.entries the active ones, which the fetch reads. An entry becomes active when its partition changes.
//
// A session serves one fetch at a time. A fetch goes through these steps:
//
//  1. enterSession (fetch.go), for an incremental fetch only, gets exclusive use of the session and puts it in op.serving.
//  2. openSession points op.fetchSet to the session's entries, or to the op's own if there is no session, and applies the
//     request to them. A full fetch may create a session here, which also goes in op.serving. If the session stays open,
//     openSession sets op.session too, so that the response carries its ID.
//  3. refreshEntries runs before each pass over the partitions, and chooses the entries to read.
//  4. leaveSession gives up op.serving, even if that session has been closed in the meantime.

// Special session epochs of a Fetch request (KIP-227).
const (
	finalEpoch   = -1 // a fetch without a session; closes the session that it names
	initialEpoch = 0  // a full fetch that may open a session
)

// isIncremental reports whether the request is an incremental fetch.
func (op *fetchOp) isIncremental() bool {
	return op.req.SessionEpoch != finalEpoch && op.req.SessionEpoch != initialEpoch
}

// openSession applies the request to the partitions of its session, if any. It returns a top-level error code, or 0.
func (op *fetchOp) openSession() int16 {
	if !op.isIncremental() {
		op.beginFullFetch()
		return 0
	}
	return op.beginIncrementalFetch()
}

// beginIncrementalFetch checks the request against its session, and then updates the session's entries and epoch. It returns
// a top-level error code, or 0.
func (op *fetchOp) beginIncrementalFetch() int16 {
	if op.hasOverlongName() { // the client falls back to a full fetch, which reports the actual error
		return kerr.InvalidFetchSessionEpoch.Code
	}
	sess := op.serving // set by enterSession, if the session exists
	if sess == nil {
		return kerr.FetchSessionIDNotFound.Code
	}
	if op.req.SessionEpoch != sess.epoch {
		return kerr.InvalidFetchSessionEpoch.Code
	}
	if sess.usesTopicIDs != op.byID() {
		return kerr.FetchSessionTopicIDError.Code
	}

	// Add, change and forget the entries that the request names.
	op.fetchSet = &sess.partitions
	op.eachRequested(op.request)
	size := op.sessionSize(sess) // measured first, because forgetting entries does not shrink the map and the lists
	op.eachForgotten(op.forget)
	// takeChanged activates the entries whose partitions have changed. Some may be forgotten, so remove those afterwards.
	op.takeChanged()
	op.entries = slices.DeleteFunc(op.entries, func(e *fetchEntry) bool { return e.forgotten })
	for _, e := range op.entries {
		// A change of the local replica's role ends a fetch. Forget the role that the previous fetch saw, so that only a
		// change during this fetch counts.
		e.hasRole = false
	}

	// Advance the epoch, and decide whether the session stays open.
	sess.epoch = nextEpoch(sess.epoch)
	if fits := op.s.sessions.resize(sess, size); !fits { // sess has outgrown its owner's share of the cache, and was closed
		return kerr.FetchSessionIDNotFound.Code
	}
	// Close a session that has no partitions left. The request then counts as an empty full fetch, which is answered at once.
	if len(op.byKey) == 0 {
		op.s.sessions.close(sess.owner, sess.id)
		op.isFullFetch = true
		return 0
	}
	op.session = sess
	return 0
}

// beginFullFetch adds the partitions of a full fetch, in a new session if the client wants one and there is room.
func (op *fetchOp) beginFullFetch() {
	// A full fetch ends the session that it names.
	if op.req.SessionID != 0 {
		op.s.sessions.close(op.sessionOwner(), op.req.SessionID)
	}
	op.isFullFetch = true
	// The fetch uses its own set, unless it gets a session.
	op.fetchSet = &op.ownSet
	if op.req.SessionEpoch == initialEpoch && !op.hasOverlongName() { // even without partitions, as in Kafka
		op.serving = op.s.sessions.open(op.sessionOwner(), op.byID(), op.s.opts.Now())
	}
	sess := op.serving
	if sess != nil {
		op.fetchSet = &sess.partitions
	} else if op.byKey == nil { // a pooled op still has the empty map of an earlier fetch
		op.byKey = make(map[partitionKey]*fetchEntry, op.countRequestedPartitions())
	}
	op.eachRequested(op.request)
	if sess == nil {
		return
	}
	// If the partitions do not fit in the cache, resize closes the session. The fetch is still served from its entries.
	if fits := op.s.sessions.resize(sess, op.sessionSize(sess)); fits {
		op.session = sess
	}
}

// leaveSession hands the session to its next fetch. The op must not use its entries afterwards.
func (op *fetchOp) leaveSession() {
	if sess := op.serving; sess != nil {
		for _, e := range sess.partitions.entries {
			e.forgetResult()
		}
		op.s.sessions.leave(sess)
	}
	op.serving, op.fetchSet = nil, nil
}

// fetchConditions holds what can change the result of an entry although its partition has not changed. When any condition
// changes, the session reads all its entries again. The principal's roles and the brokers near the client are conditions
// too. They are in session.roles and session.nearbyBrokers, because slices would make this struct incomparable.
type fetchConditions struct {
	metadataVersion    int64        // the version of the metadata, which includes the ACLs
	replicasGeneration uint64       // the generation of the replica manager, which applies the metadata later
	standing           isr.Standing // whether the broker's metadata is known to be current, which decides if leaders serve
	connID             uint64       // the ID of the connection, because the client's address and listener matter
	apiVersion         int16        // this and the next two are from the request
	replicaID          int32
	isolation          int8
}

// refreshEntries chooses the entries that the next pass over the partitions reads, and their order. It activates the entries
// whose partitions have changed, or all entries if the fetchConditions have changed.
func (op *fetchOp) refreshEntries() {
	op.takeChanged()
	sess := op.session
	if sess == nil {
		return
	}
	roles := op.r.Conn.Principal().Roles // re-authentication may change them
	conditions := fetchConditions{
		metadataVersion:    op.s.opts.Metadata.Image().Version,
		replicasGeneration: op.s.opts.Replicas.Generation(),
		standing:           op.s.opts.Replicas.Standing(),
		connID:             op.r.Conn.ID(),
		apiVersion:         op.r.Header.APIVersion,
		replicaID:          op.req.ReplicaID,
		isolation:          op.req.Isolation,
	}
	if conditions != sess.conditions || !slices.Equal(roles, sess.roles) || !slices.Equal(op.nearby.brokers, sess.nearbyBrokers) {
		sess.conditions = conditions
		sess.roles = roles
		sess.nearbyBrokers = append(sess.nearbyBrokers[:0], op.nearby.brokers...)
		for _, e := range op.byKey {
			op.activate(e)
		}
	}
	slices.SortFunc(op.entries, func(a, b *fetchEntry) int { return cmp.Compare(a.readOrder, b.readOrder) })
}

func (op *fetchOp) countRequestedPartitions() (n int) {
	for i := range op.req.Topics {
		n += len(op.req.Topics[i].Partitions)
	}
	return n
}

func (op *fetchOp) sessionOwner() sessionOwner {
	return sessionOwner{op.r.Conn.Principal().Name, op.r.Conn.User()}
}

// sessionSize returns the memory of sess, in bytes, once the partitions of the request have been added to it.
func (op *fetchOp) sessionSize(sess *session) int64 {
	// The entries of a known topic share its name with the replica manager, but an unknown name is a copy (see
	// topicName). Once a session has seen an unknown name, all its partitions are charged for one.
	unknown := func(t wire.FetchTopic) bool { return op.s.opts.Replicas.Topic(t.Name) == nil }
	if !sess.usesTopicIDs && slices.ContainsFunc(op.req.Topics, unknown) {
		sess.extraPartitionBytes = unknownNameBytes
	}
	return sessionBytes + int64(len(op.byKey))*(sessionPartitionBytes+sess.extraPartitionBytes)
}

// byID reports whether the request names topics by ID.
func (op *fetchOp) byID() bool { return op.r.Header.APIVersion >= 13 }

// hasOverlongName reports whether the request has a topic name that is too long to exist. Sessions must not store such
// names: their partition count is limited, but unbounded names could still exhaust memory.
func (op *fetchOp) hasOverlongName() bool {
	return slices.ContainsFunc(op.req.Topics, func(t wire.FetchTopic) bool { return len(t.Name) > meta.MaxTopicName })
}

func (op *fetchOp) eachRequested(f func(partitionKey, *wire.FetchPartition)) {
	for i := range op.req.Topics {
		t := &op.req.Topics[i]
		name := op.topicName(t.Name)
		for j := range t.Partitions {
			p := &t.Partitions[j]
			f(partitionKey{name, t.TopicID, p.Index}, p)
		}
	}
}

func (op *fetchOp) eachForgotten(f func(partitionKey)) {
	for i := range op.req.Forgotten {
		t := &op.req.Forgotten[i]
		name := op.topicName(t.Name)
		for _, p := range t.Partitions {
			f(partitionKey{name, t.TopicID, p})
		}
	}
}

// topicName returns the name as a string that outlives the request's buffer. For a known topic it does not allocate.
func (op *fetchOp) topicName(name []byte) string {
	if t := op.s.opts.Replicas.Topic(name); t != nil {
		return t.Name()
	}
	return string(name)
}

// sentState is what the responses of a session have last said about a partition.
type sentState struct {
	highWatermark, logStart int64
	failed                  bool // the partition had an error code
}

// state returns what a response would say about the partition now.
func (e *fetchEntry) state() sentState {
	return sentState{e.highWatermark, e.logStart, e.errorCode != 0}
}

// mustReport reports whether an incremental response must include the partition: it has records, a final result such as
// an error, or a state that the client has not been sent.
func (e *fetchEntry) mustReport() bool {
	return e.bytes > 0 || e.endsFetch() || e.lastSent != e.state()
}
